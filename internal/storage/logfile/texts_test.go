package logfile

import "testing"

func FuzzMetadata(f *testing.F) {
	f.Add(EncodeMetadata([16]byte{1, 2, 3}))
	f.Add([]byte("version: 1\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if id, err := DecodeMetadata(data); err == nil {
			if again, err := DecodeMetadata(EncodeMetadata(id)); err != nil || again != id {
				t.Fatal(id, again, err)
			}
		}
	})
}

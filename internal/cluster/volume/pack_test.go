package volume

import (
	"slices"
	"testing"
)

func TestSecretFilesShareNoObject(t *testing.T) {
	v, b := &Volume{options: Options{SecretPrefix: "secret"}}, &base{}
	for _, name := range []string{"a", "secret", "secret.tmp", "z"} {
		b.Files = append(b.Files, savedFile{Name: name, Pieces: []piece{{Bytes: 10}}})
	}
	v.layOut(b)
	var got []string
	for _, s := range b.Files {
		got = append(got, s.Pieces[0].Object)
	}
	if want := []string{"data/0/1", "data/0/2", "data/0/3", "data/0/1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

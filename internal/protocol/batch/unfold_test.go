package batch

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

func TestDecompressedLimit(t *testing.T) {
	for _, x := range []struct{ batch, topic, want int64 }{
		{1000, 1 << 20, 64 << 20},
		{20 << 20, 30 << 20, 80 << 20},
		{1000, 100_000_000, 100_000_000},
		{1000, math.MaxInt32, 1 << 30},
		{500 << 20, 500 << 20, 1 << 30},
	} {
		if got := DecompressedLimit(x.batch, x.topic); got != x.want {
			t.Errorf("a batch of %d with max.message.bytes=%d: got %d, want %d", x.batch, x.topic, got, x.want)
		}
	}
}

func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func TestDecompressExactly(t *testing.T) {
	const size, overhead = 32 << 20, 10 << 20
	plain := bytes.Repeat([]byte("12345678"), size/8)
	for codec := CodecGzip; codec <= codecMax; codec++ {
		t.Run(CodecName(codec), func(t *testing.T) {
			src, err := Compress(codec, LevelDefault, nil, plain)
			if err != nil {
				t.Fatal(err)
			}
			var got []byte
			if n := allocatedBy(func() { got, err = DecompressExactly(codec, src, size) }); n > size+overhead {
				t.Errorf("allocated %d bytes for a result of %d", n, size)
			}
			if err != nil || !bytes.Equal(got, plain) {
				t.Errorf("got %d bytes and %v, want the %d original bytes", len(got), err, size)
			}
			if n := allocatedBy(func() { _, err = DecompressExactly(codec, src, size-1) }); n > overhead {
				t.Errorf("allocated %d bytes for a result above the limit", n)
			}
			wantErr(t, err, ErrTooLarge)
			_, err = DecompressExactly(codec, src[:len(src)-9], size)
			wantErr(t, err, ErrCorrupt)
		})
	}
}

// TestHugeBatch follows a batch above DecompressedBytesMin from its validation to its compaction.
func TestHugeBatch(t *testing.T) {
	value := make([]byte, DecompressedBytesMin+1)
	raw := build(t, produced(), CodecZstd, Record{Key: []byte("old")}, Record{Offset: 1, Key: []byte("k"), Value: value})
	parsed, err := Parse(raw)
	if err != nil {
		t.Fatal(err)
	}
	size, err := parsed.DecompressedSize()
	if err != nil || size <= int64(len(value)) {
		t.Fatalf("the size is %d, %v; want more than %d", size, err, len(value))
	}
	r := anything()
	r.MaxBytes = int32(size - 1)
	_, err = validate(t, raw, r)
	wantErr(t, err, ErrTooLarge)
	r.MaxBytes++
	b, err := validate(t, raw, r)
	if err != nil {
		t.Fatalf("max.message.bytes allows the decompressed size, but: %v", err)
	}
	f := Filter{Horizon: NoTimestamp, Keep: func(_ int64, _ []byte, hasValue bool) bool {
		if len(huge) != 1 || holdsLarge() {
			t.Errorf("the filter holds %d huge slots, and large memory: %t; want only one slot", len(huge), holdsLarge())
		}
		return hasValue
	}}
	if raw, _, err = f.Apply(nil, b); err != nil {
		t.Fatal(err)
	}
	count := 0
	err = Batch{raw}.Records(func(r Record) error {
		if count++; len(huge) != 1 || !bytes.Equal(r.Value, value) {
			t.Errorf("got %d bytes under %d slots, want the value under one", len(r.Value), len(huge))
		}
		return nil
	})
	if err != nil || count != 1 || len(huge) != 0 || holdsLarge() {
		t.Errorf("got %d records, %v, %d held slots, and large memory: %t; want one record and nothing held",
			count, err, len(huge), holdsLarge())
	}
}

// holdsLarge reports whether any of the memory for large results is in use.
func holdsLarge() bool {
	if !large.TryAcquire(largeBytesMax) {
		return true
	}
	large.Release(largeBytesMax)
	return false
}

// events returns text that compresses to about a fifth.
func events(size int) (text []byte) {
	random := rand.New(rand.NewPCG(1, 2))
	for len(text) < size {
		text = fmt.Appendf(text, `{"id":"%x","type":"checkout","note":"request handled without an error"}`, random.Uint32())
	}
	return text[:size]
}

// streamedZstd compresses as Java clients do, without declaring the size.
func streamedZstd(t *testing.T, plain []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1))
	if err == nil {
		_, err = w.Write(plain)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// TestBufferFitsAtFirst checks that a batch is decompressed once, into a buffer of at most twice its size.
func TestBufferFitsAtFirst(t *testing.T) {
	for _, size := range []int{200_000, smallBytesMax + 1, 3_000_000} {
		plain := events(size)
		check := func(codec int8, src []byte) {
			var reserved []int64
			u, err := decompressBounded(codec, src, DecompressedBytesMin, func(size int64) unfolded {
				reserved = append(reserved, size)
				return reservePooled(size)
			})
			defer u.release()
			if err != nil || !bytes.Equal(u.data, plain) {
				t.Fatalf("%s: got %d bytes and %v, want the %d original bytes", CodecName(codec), len(u.data), err, size)
			}
			if len(reserved) != 1 || reserved[0] > 2*int64(size) || &u.data[0] != &(*u.buffer)[:1][0] {
				t.Errorf("%s: reserved %v for %d bytes, want one buffer that holds them", CodecName(codec), reserved, size)
			}
		}
		for codec := CodecGzip; codec <= codecMax; codec++ {
			src, err := Compress(codec, 1, nil, plain)
			if err != nil {
				t.Fatal(err)
			}
			check(codec, src)
		}
		check(CodecZstd, streamedZstd(t, plain))
	}
}

// TestSmallBatchInLargeFrame has the frame of Go clients, which allows blocks of 4 MiB.
func TestSmallBatchInLargeFrame(t *testing.T) {
	plain := events(200_000)
	var src bytes.Buffer
	w := lz4.NewWriter(&src)
	_, err := w.Write(plain)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	u, err := decompressPooled(CodecLZ4, src.Bytes(), DecompressedBytesMin)
	defer u.release()
	if err != nil || !bytes.Equal(u.data, plain) || holdsLarge() || &u.data[0] != &(*u.buffer)[:1][0] {
		t.Errorf("got %d bytes and %v after reserving %d, want the original bytes in a small buffer", len(u.data), err, u.size)
	}
}

// TestUnexpectedSize has two members of gzip, of which only the small second one tells its size.
func TestUnexpectedSize(t *testing.T) {
	plain := events(2_000_000)
	src, err := Compress(CodecGzip, 1, nil, plain[:len(plain)-10])
	if err == nil {
		src, err = Compress(CodecGzip, 1, src, plain[len(plain)-10:])
	}
	if err != nil {
		t.Fatal(err)
	}
	u, err := decompressPooled(CodecGzip, src, int64(len(plain)))
	if err != nil || !bytes.Equal(u.data, plain) || !holdsLarge() {
		t.Errorf("got %d bytes and %v, want the original bytes in reserved memory", len(u.data), err)
	}
	u.release()
	_, err = decompressPooled(CodecGzip, src, int64(len(plain)-1))
	wantErr(t, err, ErrTooLarge)
	if holdsLarge() {
		t.Error("memory remains reserved")
	}
}

func TestRecordBytesMax(t *testing.T) {
	records := []Record{{Value: make([]byte, 10)}, {Offset: 1, Value: make([]byte, 20)}}
	const largest = 26 // the value, its length, the attributes, two deltas, the key's length and the header count
	r := anything()
	r.RecordBytesMax = largest
	if _, err := validate(t, build(t, produced(), CodecLZ4, records...), r); err != nil {
		t.Errorf("each record is within the limit, but: %v", err)
	}
	r.RecordBytesMax--
	_, err := validate(t, build(t, produced(), CodecLZ4, records...), r)
	wantErr(t, err, ErrInvalidRecord)
	if _, err := validate(t, build(t, produced(), CodecNone, records...), r); err != nil {
		t.Errorf("the limit is only for compressed batches, but: %v", err)
	}
}

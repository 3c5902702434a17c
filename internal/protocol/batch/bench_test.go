package batch

import (
	"bytes"
	"fmt"
	"testing"
)

func benchBatch(b *testing.B, codec int8) []byte {
	recs := make([]Record, 100)
	for i := range recs {
		recs[i] = Record{Timestamp: now.UnixMilli() + int64(i), Key: fmt.Appendf(nil, "key-%d", i),
			Value: bytes.Repeat(fmt.Appendf(nil, "value %d ", i), 16)}
	}
	return build(b, produced(), codec, recs...)
}

// BenchmarkValidate is the produce path: checksum, header, each of 100 records.
func BenchmarkValidate(b *testing.B) {
	for _, codec := range codecs {
		b.Run(CodecName(codec), func(b *testing.B) {
			raw := benchBatch(b, codec)
			r := anything()
			b.SetBytes(int64(len(raw)))
			b.ReportAllocs()
			for b.Loop() {
				v, err := ParseOne(raw)
				if err == nil {
					_, err = Validate(v, r, now)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkWalk is the look at each record alone: 10,000 of 100 bytes, as a busy producer of small ones sends them.
func BenchmarkWalk(b *testing.B) {
	recs := make([]Record, 10_000)
	for i := range recs {
		recs[i] = Record{Timestamp: now.UnixMilli() + int64(i/500), Value: make([]byte, 100)}
	}
	v, err := ParseOne(build(b, produced(), CodecNone, recs...))
	if err != nil {
		b.Fatal(err)
	}
	h, r := v.Header(), anything()
	b.SetBytes(int64(v.Size()))
	for b.Loop() {
		if _, _, err := r.checkRecords(&h, v.payload(), now); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(recs)), "ns/record")
}

func BenchmarkParse(b *testing.B) {
	raw := benchBatch(b, CodecNone)
	b.SetBytes(int64(len(raw)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Parse(raw); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkRecompress(b *testing.B) {
	for _, codec := range codecs[1:] {
		b.Run(CodecName(codec), func(b *testing.B) {
			raw := benchBatch(b, CodecNone)
			r := anything()
			r.CompressionType = CodecName(codec)
			b.SetBytes(int64(len(raw)))
			b.ReportAllocs()
			for b.Loop() {
				v, err := ParseOne(raw)
				if err == nil {
					_, err = Validate(v, r, now)
				}
				if err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

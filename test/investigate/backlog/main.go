// Command backlog writes the log of a leak into the directory of a stopped broker's partition. Kafka takes many
// minutes to accept millions of producers, and only seconds to recover them from a segment.
//
// Each record has its own producer, and its offset as its value. The leak ended an hour ago, unless -idle
// specifies another time.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"ottla/internal/protocol/batch"
)

// firstProducer is above the ids that the broker hands out during a test.
const firstProducer = 1_000_000

var (
	dir     = flag.String("dir", "", "the directory of an empty partition")
	records = flag.Int64("records", 0, "the number of records")
	span    = flag.Duration("span", 0, "the time from the first record to the last")
	idle    = flag.Duration("idle", time.Hour, "the age of the last record")
)

func main() {
	flag.Parse()
	if *dir == "" || *records < 4 {
		log.Fatal("specify -dir, and at least 4 -records")
	}
	start, rolled := time.Now().Add(-*idle-*span), *records/4
	if err := errors.Join(writeSegment(start, 0, rolled), writeSegment(start, rolled, *records)); err != nil {
		log.Fatal(err)
	}
}

// writeSegment writes the offsets from base up to end.
func writeSegment(start time.Time, base, end int64) (err error) {
	f, err := os.Create(filepath.Join(*dir, fmt.Sprintf("%020d.log", base)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	w, gap := bufio.NewWriter(f), *span/time.Duration(*records)
	var one []byte
	for offset := base; offset < end; offset++ {
		at := start.Add(gap * time.Duration(offset)).UnixMilli()
		h := batch.Header{BaseOffset: offset, ProducerID: firstProducer + offset, MaxTimestamp: at}
		record := batch.Record{Offset: offset, Timestamp: at, Value: strconv.AppendInt(nil, offset, 10)}
		if one, err = batch.Build(one[:0], h, batch.CodecNone, []batch.Record{record}); err != nil {
			return err
		}
		if _, err := w.Write(one); err != nil {
			return err
		}
	}
	return w.Flush()
}

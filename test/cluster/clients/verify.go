package clients

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// delivery is a producer's delivery report for one record.
type delivery struct {
	partition, number int
	offset            int64
	refusal           string // the error, or empty if the record was acknowledged
	at                time.Time
}

func parse(results string) (out []delivery, err error) {
	for line := range strings.Lines(results) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 4 {
			return nil, fmt.Errorf("invalid result line %q", line)
		}
		a := delivery{}
		millis, e1 := strconv.ParseInt(f[3], 10, 64)
		partition, e2 := strconv.Atoi(f[0])
		number, e3 := strconv.Atoi(f[1])
		if reason, refused := strings.CutPrefix(f[2], "refused "); refused {
			a.refusal = reason
		} else if a.offset, err = strconv.ParseInt(f[2], 10, 64); err != nil {
			return nil, err
		}
		if errors.Join(e1, e2, e3) != nil || partition < 0 || partition >= partitions {
			return nil, fmt.Errorf("invalid result line %q", line)
		}
		a.partition = partition
		a.number = number
		a.at = time.UnixMilli(millis)
		out = append(out, a)
	}
	return out, nil
}

// verify checks that each record is in the log exactly once, at its acknowledged offset, and in the order of sending.
func verify(deliveries []delivery, log [partitions][]*kgo.Record) (faults []string) {
	found := [partitions]map[string][]int64{} // offsets by value
	for p, records := range log {
		found[p] = map[string][]int64{}
		for i, r := range records {
			found[p][string(r.Value)] = append(found[p][string(r.Value)], r.Offset)
			if i > 0 && len(found[p][string(r.Value)]) == 1 && number(r) < number(records[i-1]) {
				faults = append(faults, fmt.Sprintf("out of order: partition %d has %s at %d, after %s",
					p, r.Value, r.Offset, records[i-1].Value))
			}
		}
	}
	for _, a := range deliveries {
		value := strconv.Itoa(a.number)
		offsets := found[a.partition][value]
		delete(found[a.partition], value)
		subject := fmt.Sprintf("partition %d, record %d", a.partition, a.number)
		switch {
		case a.refusal != "":
			faults = append(faults, fmt.Sprintf("refused: %s: %s", subject, a.refusal))
		case len(offsets) == 0:
			faults = append(faults, fmt.Sprintf("lost: %s was acknowledged at %d", subject, a.offset))
		case len(offsets) > 1:
			faults = append(faults, fmt.Sprintf("duplicated: %s is at offsets %v", subject, offsets))
		case offsets[0] != a.offset && a.offset >= 0:
			// A client may report no offset for a record that the broker recognized as a duplicate.
			faults = append(faults,
				fmt.Sprintf("moved: %s was acknowledged at %d and is at %d", subject, a.offset, offsets[0]))
		}
	}
	for p := range found {
		for value, offsets := range found[p] {
			faults = append(faults, fmt.Sprintf("not acknowledged: partition %d has %s at %v, but the producer got no response for it", p, value, offsets))
		}
	}
	slices.Sort(faults)
	return faults
}

func number(r *kgo.Record) int {
	n, err := strconv.Atoi(string(r.Value))
	if err != nil {
		return -1
	}
	return n
}

func longestPause(deliveries []delivery) (longest time.Duration) {
	for i := 1; i < len(deliveries); i++ {
		longest = max(longest, deliveries[i].at.Sub(deliveries[i-1].at))
	}
	return longest
}

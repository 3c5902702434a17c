package clients

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestVerify(t *testing.T) {
	const deliveries = "0\t0\t0\t1000\n0\t1\t1\t1010\n0\t2\t2\t3010\n"
	for _, c := range []struct {
		answers string
		log     string // values in partition 0
		want    string // the first word of each fault
	}{
		{deliveries, "0 1 2", ""},
		{deliveries, "0 1", "lost"},
		{deliveries, "0 1 2 1", "duplicated"},
		{deliveries, "0 2 1", "moved moved out"},
		{deliveries, "0 1 2 3", "not"},
		{deliveries + "0\t3\trefused OUT_OF_ORDER_SEQUENCE_NUMBER\t1\n", "0 1 2", "refused"},
		{deliveries + "0\t3\t-1\t1\n", "0 1 2 3", ""},
		{deliveries + "1\t0\t0\t1\n", "0 1 2", "lost"},
	} {
		var log [partitions][]*kgo.Record
		for i, value := range strings.Fields(c.log) {
			log[0] = append(log[0], &kgo.Record{Value: []byte(value), Offset: int64(i)})
		}
		parsed, err := parse(c.answers)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		faults := verify(parsed, log)
		for _, f := range faults {
			got = append(got, strings.FieldsFunc(f, func(r rune) bool { return r == ' ' || r == ':' })[0])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%q in the log: %q, want %q", c.log, faults, c.want)
		}
		if c.answers == deliveries && longestPause(parsed).Seconds() != 2 {
			t.Errorf("the longest pause is %v", longestPause(parsed))
		}
	}
	if _, err := parse("0\t1\n"); err == nil {
		t.Error("parse accepted a truncated line")
	}
}

package watch

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/evidence"
)

func TestFailedListIsNotRepeatedForADay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var spared []int32
		failure := "DescribeProducers: the connection was closed"
		w, err := New(Options{Log: &log, Ask: func(_ context.Context, o collect.Options) (*evidence.Scan, error) {
			spared = o.NoLists
			return &evidence.Scan{Brokers: []evidence.Broker{{ID: 1}, {ID: 2, ListFailure: failure}}}, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range [][]int32{nil, {2}, nil} {
			if err := w.Once(t.Context()); err != nil || !slices.Equal(spared, want) {
				t.Errorf("scan %d spared %v, want %v; error %v", i, spared, want, err)
			}
			failure = ""
			<-time.After(13 * time.Hour)
		}
		if n := strings.Count(log.String(), "broker 2 may be short of memory (DescribeProducers: the connection"); n != 1 {
			t.Errorf("reported %d times:\n%s", n, &log)
		}
	})
}

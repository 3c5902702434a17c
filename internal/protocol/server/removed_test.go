package server

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol/wire"
)

func TestRemovedVersionsAreLogged(t *testing.T) {
	bubble(t, echo, Options{}, func(t *testing.T, f *fixture) {
		fetch := func(id string, version int16) {
			c := f.pipes.dial(t)
			c.raw.ClientID = id
			c.send(&kmsg.FetchRequest{Version: version})
			_, _, _ = c.receive() // The response, or the end of the connection.
		}
		fetch("current", 4)
		fetch("future", 18)
		for range 50 {
			fetch("retry", 3)
		}
		fetch("a\nb"+strings.Repeat("x", 1000), 0)
		synctest.Wait()
		got := f.logs.text()
		loop := "client=retry api=Fetch version=3 oldest_supported=4"
		long := `client="a\nb` + strings.Repeat("x", 197) + `" api=Fetch version=0`
		if strings.Count(got, "Kafka 4 has removed") != 2 || !strings.Contains(got, loop) || !strings.Contains(got, long) {
			t.Errorf("got %s", got)
		}
	})
}

// The broker advertises the removed versions of Produce, so the decoder accepts them.
func TestOldestProduceIsNotTheAdvertisedOne(t *testing.T) {
	d, err := wire.NewDecoder([]wire.API{{Key: 0, Min: 0, Max: 12}}, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	if got := d.OldestVersion(0); got != 3 {
		t.Errorf("got %d, want 3", got)
	}
}

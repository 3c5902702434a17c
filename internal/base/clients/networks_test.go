package clients

import (
	"strings"
	"testing"
)

func TestNetworks(t *testing.T) {
	for addresses, want := range map[string]string{
		"":                                          "",
		"10.2.0.24 10.2.0.1":                        "10.2.0.0/27",
		"10.2.0.1 10.2.9.2 10.2.9.3":                "10.2.0.1/32 and 10.2.9.2/31",
		"10.2.0.1 10.2.1.1 10.2.2.1 10.2.7.1":       "10.2.0.0/21",
		"10.1.0.1 10.2.0.1 10.3.0.1 10.4.0.1":       "4 networks",
		"fd00:0:0:0:0:0:0:1%eth0 [fd00::ff]":        "fd00::/120",
		"fd00::1 10.0.0.1 ::ffff:10.0.0.2 fd00::10": "10.0.0.0/30 and fd00::/123",
		"10.0.0.1 gateway":                          "",
	} {
		if got := Networks(strings.Fields(addresses)); got != want {
			t.Errorf("Networks(%s) = %q, want %q", addresses, got, want)
		}
	}
}

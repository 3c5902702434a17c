package leakcmd

import (
	"errors"
	"strings"
	"testing"

	"ottla/internal/cli/cmdenv"
	"ottla/internal/investigate/evidence"
)

func TestASCIIOnly(t *testing.T) {
	for environ, want := range map[string]bool{
		"": false, "LANG=C LC_CTYPE=en_US.UTF-8": false, "LC_ALL=C LANG=C.utf8": true, "TERM=dumb": true,
	} {
		if got := asciiOnly(&cmdenv.Env{Environ: strings.Fields(environ)}); got != want {
			t.Errorf("%q: got %v", environ, got)
		}
	}
}

func TestHeapUsed(t *testing.T) {
	for values, want := range map[string]string{
		"2=1g 1=5m 1=812MiB": "1=812MiB,2=1024MiB",
		"812MiB":             "a broker's id and a size",
		"-1=1g":              "a broker's id and a size",
		"1=":                 "size",
		"1=812":              "add a unit",
		"1=7g":               "broker 1 cannot use 7 GiB of a --heap of 6 GiB",
		"3=1g":               "lists no broker 3",
	} {
		scan := &evidence.Scan{Given: evidence.Given{HeapBytes: 6 << 30}, Brokers: []evidence.Broker{{ID: 1}, {ID: 2}}}
		flag := (*heapUsedValue)(&scan.Given.HeapsUsed)
		var err error
		for _, text := range strings.Fields(values) {
			err = errors.Join(err, flag.Set(text))
		}
		got := flag.String()
		if err = errors.Join(err, checkHeapsUsed(scan)); err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", values, got, want)
		}
	}
}

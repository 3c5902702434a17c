package userfile

import (
	"strings"
	"testing"
)

func TestSecret(t *testing.T) {
	for form, in := range encodingsOf("gehe\u00efm 1 ") {
		if got, err := Secret([]byte(in)); err != nil || got != "gehe\u00efm 1 " {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
	for in, want := range map[string]string{"x": "x", "x\n": "x", "x\r\n": "x", "x\r": "x", "x\n\n \r\n": "x", "": "", "\n": ""} {
		if got, err := Secret([]byte(in)); err != nil || got != want {
			t.Errorf("%q: %q, %v", in, got, err)
		}
	}
	for in, want := range map[string]string{"hunter2\nhunter3\n": "more than one line", "\nhunter2": "more than one line", "hunter2\xfc\n": "UTF-8", "\x1f\x8bhunter2": "gzip"} {
		if got, err := Secret([]byte(in)); err == nil || got != "" || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter") {
			t.Errorf("%q: %q, %v", in, got, err)
		}
	}
}

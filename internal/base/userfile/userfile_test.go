package userfile

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
)

func TestProperties(t *testing.T) {
	for _, c := range []struct {
		name, text, key, want string
		line                  int
	}{
		{"equals", "a=b", "a", "b", 1},
		{"spaces", "  a \t=  b c ", "a", "b c ", 1},
		{"colon", "a:b", "a", "b", 1},
		{"blank as separator", "a b", "a", "b", 1},
		{"only the first separator counts", "a = = b", "a", "= b", 1},
		{"comments", "# a=1\n! a=2\n  # a=3\na=4\n", "a", "4", 4},
		{"no value", "a", "a", "", 1},
		{"the last one wins", "a=1\na=2", "a", "2", 2},
		{"continued", "a=one \\\n    two \\\n\tthree", "a", "one two three", 1},
		{"an escaped backslash does not continue the line", "a=one\\\\\nb=2", "b", "2", 2},
		{"a comment sign in a continued line", "a=one\\\n# two", "a", "one# two", 1},
		{"CR LF", "a=1\r\nb=2\r\n", "b", "2", 2},
		{"escapes", `a=\t\n\r\f\q\\`, "a", "\t\n\r\fq\\", 1},
		{"escaped separators", `a\=b\:c\ d = e`, "a=b:c d", "e", 1},
		{"Unicode", `a=caf\u00e9 \ud83d\ude00`, "a", "café 😀", 1},
		{"half a surrogate pair", `a=\ud83dx`, "a", "\ufffdx", 1},
		{"ISO 8859-1", "a=caf\xe9", "a", "café", 1},
		{"UTF-8 after a Latin-1 comment", "# caf\xe9\na=café", "a", "café", 2},
		{"UTF-8 with a BOM", "\ufeffa=café", "a", "café", 1},
		{"continued at the end", `a=b\`, "a", "b", 1},
	} {
		got, err := Properties([]byte(c.text))
		if err != nil || len(got) == 0 || got[len(got)-1] != (Property{c.key, c.want, c.line, c.name == "ISO 8859-1"}) {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
	}
	for name, text := range map[string]string{"short escape": `a=\u12`, "no hexadecimal": `a=\uzzzz`, "no key": "=hunter2", "gzip": "\x1f\x8b\b\x00"} {
		if got, err := Properties([]byte(text)); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}

// encodingsOf returns text in each of the encodings that editors and shells use.
func encodingsOf(text string) map[string]string {
	units := utf16.Encode([]rune(text))
	var little, big strings.Builder
	for _, u := range units {
		little.Write([]byte{byte(u), byte(u >> 8)})
		big.Write([]byte{byte(u >> 8), byte(u)})
	}
	return map[string]string{
		"UTF-8": text, "UTF-8 with a BOM": "\ufeff" + text, "UTF-16": "\xff\xfe" + little.String(), "UTF-16, big-endian": "\xfe\xff" + big.String(),
		"UTF-16 without a BOM": little.String(), "UTF-16, big-endian, without a BOM": big.String(),
	}
}

func TestText(t *testing.T) {
	for _, want := range []string{"a=b\nc=d\n", "security.protocol=SASL_SSL\r\nname=caf\u00e9 \U0001F600\r\n", strings.Repeat("line\n", 20_000)} {
		for form, in := range encodingsOf(want) {
			if got, err := Text([]byte(in)); err != nil || string(got) != want {
				t.Errorf("%s: %.60q, %v", form, got, err)
			}
			got, err := io.ReadAll(TextReader(iotest.OneByteReader(strings.NewReader(in))))
			if err != nil || string(got) != want {
				t.Errorf("%s, as a stream: %.60q, %v", form, got, err)
			}
		}
	}
	// Input in no recognised encoding is returned unchanged.
	for _, in := range []string{"", "x", "\xff", "caf\xe9", "a\x00b", "\x01\x00\x02\x00\x03\x00", "\x00\x01\x00\x02"} {
		if got, err := Text([]byte(in)); err != nil || string(got) != in {
			t.Errorf("%q: %q, %v", in, got, err)
		}
	}
}

// TestExactReader checks that input is either decoded without loss, returned unchanged, or rejected.
func TestExactReader(t *testing.T) {
	for form, in := range encodingsOf("a:\u00e9\U0001F600\nb\n" + strings.Repeat("line\n", 20_000)) {
		text, decodes := ExactReader(iotest.HalfReader(strings.NewReader(in)))
		got, err := io.ReadAll(text)
		if err != nil || string(got) != "a:\u00e9\U0001F600\nb\n"+strings.Repeat("line\n", 20_000) || decodes != strings.Contains(form, "UTF-16") {
			t.Errorf("%s: %.60q, %v, decodes: %v", form, got, err, decodes)
		}
	}
	for _, in := range []string{"a\x00b\x00\n", "a\x00b\x00\nc\x00d\x00\n", "\x00a\x00b\n", "\x00\x01\xff\xfe\n\x80"} {
		text, decodes := ExactReader(strings.NewReader(in))
		if got, err := io.ReadAll(text); err != nil || string(got) != in || decodes {
			t.Errorf("%q: %q, %v, decodes: %v", in, got, err, decodes)
		}
	}
	for name, in := range map[string]string{
		"half a character": "\xff\xfea\x00\n\x00b", "half a pair": "\xff\xfea\x00\n\x00\x00\xd8x\x00", "late in the input": "\xfe\xff" + strings.Repeat("\x00a", 50_000) + "\xdc\x00",
	} {
		text, _ := ExactReader(strings.NewReader(in))
		if got, err := io.ReadAll(text); !errors.Is(err, ErrInvalidEncoding) || strings.Contains(string(got), "\ufffd") {
			t.Errorf("%s: %.60q, %v", name, got, err)
		}
	}
	if got, err := io.ReadAll(func() io.Reader { r, _ := ExactReader(strings.NewReader("\xff\xfe\xfd\xff")); return r }()); err != nil || string(got) != "\ufffd" {
		t.Errorf("a replacement character in the input: %q, %v", got, err)
	}
}

// TestLogReader checks that carriage returns are treated as line endings only in input without line feeds.
func TestLogReader(t *testing.T) {
	for _, length := range []int{1, headBytes - 1, headBytes, 3 * headBytes} {
		line := strings.Repeat("x", length)
		for in, want := range map[string]string{
			line + "\r" + line + "\r": line + "\n" + line + "\n", line + "\r\n" + line: line + "\r\n" + line, line + "\n1%\r2%\n": line + "\n1%\r2%\n", line: line,
		} {
			if got, err := io.ReadAll(LogReader(strings.NewReader(in))); err != nil || string(got) != want {
				t.Errorf("lines of %d bytes: %.60q became %.60q, %v", length, in, got, err)
			}
		}
	}
}

// TestTextReaderWaitsForOneLine checks that the first line of interactive input is returned before the second is typed.
func TestTextReaderWaitsForOneLine(t *testing.T) {
	for form, in := range encodingsOf("hello\n") {
		r, w := io.Pipe()
		got := make([]byte, len("hello\n"))
		read := make(chan error, 1)
		go func() {
			_, err := io.ReadFull(TextReader(r), got)
			read <- err
		}()
		_, _ = io.WriteString(w, in)
		if err := <-read; err != nil || string(got) != "hello\n" {
			t.Errorf("%s: %q, %v", form, got, err)
		}
		r.Close()
	}
}

func TestPacked(t *testing.T) {
	for in, kind := range map[string]string{
		"\x1f\x8b\b": "gzip", "PK\x03\x04...": "zip", "\xfd7zXZ\x00": "xz", strings.Repeat("x", 257) + "ustar": "tar", "plain": "", "": "",
	} {
		if got := Packed([]byte(in)); got != kind {
			t.Errorf("%.10q: %q, want %q", in, got, kind)
		}
		if _, err := Text([]byte(in)); errors.Is(err, ErrPacked) != (kind != "") {
			t.Errorf("%.10q as text: %v", in, err)
		}
	}
}

func FuzzProperties(f *testing.F) {
	f.Add([]byte("a\\\n=b\\u0041\\\\\n!c\r\rd:e\\"))
	f.Fuzz(func(t *testing.T, text []byte) {
		properties, err := Properties(text)
		if err != nil {
			return
		}
		for _, p := range properties {
			if len(p.Name)+len(p.Value) > 4*len(text)+16 || p.Name == "" || p.Line < 1 {
				t.Errorf("%d bytes became %+v", len(text), p)
			}
		}
	})
}

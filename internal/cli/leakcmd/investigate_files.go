package leakcmd

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"ottla/internal/base/phrase"
	"ottla/internal/base/userfile"
	"ottla/internal/cli/output"
	"ottla/internal/investigate/collect"
	"ottla/internal/investigate/evidence"
	"ottla/internal/investigate/report"
)

// readScans reads recorded scans and puts them in the order of their times.
func readScans(paths []string) ([]*evidence.Scan, error) {
	var out []*evidence.Scan
	for _, path := range paths {
		s, err := ReadScan(path)
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	slices.SortStableFunc(out, func(a, b *evidence.Scan) int { return a.Ended.Compare(b.Ended) })
	return out, nil
}

// ReadScan reads one recorded scan, compressed or not, of at most evidence.RecordedScanBytesMax.
func ReadScan(path string) (*evidence.Scan, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	scan, err := decodeScan(file, evidence.RecordedScanBytesMax)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return scan, nil
}

// packedHeadBytes is how much of a file tells how it is packed.
const packedHeadBytes = 512

func decodeScan(r io.Reader, most int64) (*evidence.Scan, error) {
	in := bufio.NewReader(r)
	r = in
	magic, _ := in.Peek(packedHeadBytes)
	if kind := userfile.Packed(magic); kind == "gzip" {
		unpacked, err := gzip.NewReader(in)
		if err != nil {
			return nil, notRecorded(err)
		}
		defer unpacked.Close()
		r = unpacked
	} else if kind != "" {
		return nil, fmt.Errorf("not a recorded scan: this is a %s file: %w", kind, userfile.ErrPacked)
	}
	limited := &io.LimitedReader{R: userfile.TextReader(r), N: most + 1}
	var head headBuffer
	scan, err := evidence.Decode(io.TeeReader(limited, &head))
	switch {
	case limited.N <= 0:
		return nil, fmt.Errorf("the scan has more than %d bytes", most)
	case errors.As(err, new(*json.SyntaxError)) && len(head) < scanHeadBytesMax:
		return nil, notRecorded(cmp.Or(userfile.JSON(head, new(json.RawMessage)), err))
	case errors.As(err, new(*json.UnmarshalTypeError)):
		return nil, notRecorded(userfile.JSONCause(nil, err))
	case err != nil:
		return nil, notRecorded(err)
	case scan.Schema < 1 || scan.Sources == nil:
		return nil, errors.New("not a recorded scan")
	case scan.Schema > evidence.SchemaVersion:
		return nil, fmt.Errorf("the scan uses schema %d from a newer version (%s); this version supports schemas up to %d", scan.Schema, report.Clean(scan.Tool), evidence.SchemaVersion)
	}
	return scan, nil
}

// scanHeadBytesMax is how much of a scan is kept while it is read, to find the line of a syntax error.
const scanHeadBytesMax = 8 << 20

// headBuffer keeps the first scanHeadBytesMax bytes that are written to it.
type headBuffer []byte

func (h *headBuffer) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), scanHeadBytesMax-len(*h))]...)
	return len(p), nil
}

// notRecorded says why a file is no recorded scan, without the words of readers.
func notRecorded(err error) error {
	switch {
	case errors.Is(err, io.EOF):
		return errors.New("not a recorded scan: the file is empty")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("not a recorded scan, or the file is truncated")
	}
	return fmt.Errorf("not a recorded scan: %w", err)
}

// WriteScan records a scan, compressed if the name ends in .gz.
func WriteScan(path string, scan *evidence.Scan) error {
	return output.WriteFile(path, func(w io.Writer) error {
		if !strings.HasSuffix(path, ".gz") {
			return json.NewEncoder(w).Encode(scan)
		}
		z := gzip.NewWriter(w)
		if err := json.NewEncoder(z).Encode(scan); err != nil {
			return err
		}
		return z.Close()
	})
}

// readable tries whether files can be read. Pipes are not opened: what is in them comes once.
func readable(paths []string) error {
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return err
		case info.IsDir():
			return fmt.Errorf("%s is a directory", path)
		case !info.Mode().IsRegular():
			continue
		}
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		_ = file.Close()
	}
	return nil
}

// writable tries whether files can be written, before minutes are spent on what goes into them. Empty paths and "-" are none.
func writable(paths ...string) error {
	for _, path := range paths {
		if path == "" || path == "-" {
			continue
		}
		switch info, err := os.Stat(path); {
		case err == nil && info.IsDir():
			return fmt.Errorf("%s is a directory", path)
		case err == nil && !info.Mode().IsRegular():
			continue
		}
		file, err := output.CreateBeside(path)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Close(), os.Remove(file.Name())); err != nil {
			return err
		}
	}
	return nil
}

// writeOutputs writes each file that has a path; "-" is none.
func writeOutputs(outputs map[string]func(io.Writer) error) error {
	var errs []error
	for _, path := range slices.Sorted(maps.Keys(outputs)) {
		if path != "" && path != "-" {
			errs = append(errs, output.WriteFile(path, outputs[path]))
		}
	}
	return errors.Join(errs...)
}

// scanProgress is one line on a terminal that is written over and over.
type scanProgress struct {
	w  io.Writer // nil: none
	mu struct {
		sync.Mutex
		shown bool
	}
}

func newScanProgress(w io.Writer, quiet bool) *scanProgress {
	if quiet || !output.OnTerminal(w) {
		w = nil
	}
	return &scanProgress{w: w}
}

func (p *scanProgress) show(s collect.Progress) {
	if p.w == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.shown = true
	fmt.Fprint(p.w, "\r\x1b[K"+scanLine(s))
}

func (p *scanProgress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.w != nil && p.mu.shown {
		fmt.Fprint(p.w, "\r\x1b[K")
	}
}

// scanLine is at most 80 columns wide.
func scanLine(s collect.Progress) string {
	const width = 20
	filled := 0
	if s.Total > 0 {
		filled = min(width, width*s.Done/s.Total)
	}
	bar := strings.Repeat("#", filled) + strings.Repeat(".", width-filled)
	return fmt.Sprintf("%-18s [%s] %d/%d  %s, %d requests, %s", s.Source, bar, s.Done, s.Total, phrase.Bytes(float64(s.Bytes)), s.Requests, s.Elapsed.Round(time.Second))
}

package delayed

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

const crcHeader = "X-Amz-Checksum-Crc32c"

// buffers are larger than those of io.Copy, which saves system calls.
var buffers = sync.Pool{New: func() any { return new([256 << 10]byte) }}

func (s *Server) put(w http.ResponseWriter, r *http.Request, key string) error {
	s.count(Put, key, 1, 0)
	condition := r.Header.Get("If-None-Match")
	otherCondition := (condition != "" && condition != "*") || r.Header.Get("If-Match") != ""
	if otherCondition || r.Header.Get("X-Amz-Copy-Source") != "" {
		return errNotImplemented
	}
	if !validKey(key) {
		return invalidArgument("The test server supports only keys that are clean file names and do not start with " +
			tempPrefix + ".")
	}
	temp, err := s.files.createTemp()
	if err != nil {
		return err
	}
	defer os.Remove(temp.Name()) // The temporary file may already have been renamed.
	defer temp.Close()
	crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	size, err := receive(io.MultiWriter(temp, crc), r)
	s.count(Put, key, 0, size)
	if err != nil {
		return err
	}
	if announced := r.Header.Get(crcHeader); announced != "" {
		if announced != base64.StdEncoding.EncodeToString(crc.Sum(nil)) {
			return errBadDigest
		}
		w.Header().Set(crcHeader, announced)
	}
	delays := s.currentDelays()
	wait(delays.Put + delays.PutPerMiB*time.Duration(size)/(1<<20))
	o, err := s.files.publish(temp, key, condition == "*")
	if err == nil {
		w.Header().Set("ETag", o.etag())
	}
	return err
}

// receive copies the content of the object in a PUT to a file, and returns its size.
func receive(file io.Writer, r *http.Request) (int64, error) {
	body := io.Reader(r.Body)
	want := r.ContentLength
	if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		body = &chunkReader{r: bufio.NewReader(r.Body)}
		var err error
		if want, err = strconv.ParseInt(r.Header.Get("X-Amz-Decoded-Content-Length"), 10, 64); err != nil {
			want = -1
		}
	}
	if want < 0 {
		return 0, newError(http.StatusLengthRequired, "MissingContentLength",
			"The size of the object is not specified.")
	}
	buffer := buffers.Get().(*[256 << 10]byte)
	defer buffers.Put(buffer)
	var size int64
	for {
		n, readErr := io.ReadFull(body, buffer[:])
		if _, err := file.Write(buffer[:n]); err != nil {
			return size, err
		}
		size += int64(n)
		if readErr != nil && size != want {
			return size, errIncomplete
		} else if readErr != nil {
			return size, nil
		}
	}
}

// chunkReader decodes an aws-chunked body. Each chunk is "SIZE[;chunk-signature=...]\r\nDATA\r\n", with a hexadecimal
// size. The last chunk is empty, and may be followed by trailers. Signatures and trailers are ignored.
type chunkReader struct {
	r       *bufio.Reader
	left    uint64 // unread bytes of the current chunk
	started bool
}

func (c *chunkReader) Read(p []byte) (int, error) {
	if c.left == 0 {
		if c.started {
			if _, err := c.r.Discard(len("\r\n")); err != nil {
				return 0, err
			}
		}
		c.started = true
		line, err := c.r.ReadSlice('\n')
		if err != nil {
			return 0, err
		}
		size, _, _ := strings.Cut(strings.TrimSpace(string(line)), ";")
		if c.left, err = strconv.ParseUint(size, 16, 63); err != nil {
			return 0, err
		}
		if c.left == 0 {
			return 0, io.EOF
		}
	}
	n, err := c.r.Read(p[:min(uint64(len(p)), c.left)])
	c.left -= uint64(n)
	return n, err
}

func (s *Server) get(w http.ResponseWriter, r *http.Request, key string) error {
	s.count(Get, key, 1, 0)
	file, o, err := s.files.open(key)
	if err != nil {
		return err
	}
	defer file.Close()
	if want := r.Header.Get("If-Match"); want != "" && want != "*" && want != o.etag() {
		return errPrecondition
	}
	start, end, ranged := parseRange(r.Header.Get("Range"), o.size)
	if ranged && start >= end {
		return errRange
	}
	if _, err := file.Seek(start, io.SeekStart); err != nil {
		return err
	}
	h := w.Header()
	h.Set("ETag", o.etag())
	h.Set("Last-Modified", o.modified.UTC().Format(http.TimeFormat))
	h.Set("Accept-Ranges", "bytes")
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Length", strconv.FormatInt(end-start, 10))
	if ranged {
		h.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", start, end-1, o.size))
		w.WriteHeader(http.StatusPartialContent)
	}
	if r.Method == http.MethodGet {
		// The bytes are counted first, so that a client that has received them finds them in the counts.
		s.count(Get, key, 0, end-start)
		sent, _ := io.CopyN(w, file, end-start) // The client detects a short body by its length.
		s.count(Get, key, 0, sent-(end-start))
	}
	return nil
}

// parseRange returns the bytes [start, end) that a Range header selects of an object. A header that is not one valid
// range selects the whole object, and ranged is false.
func parseRange(header string, size int64) (start, end int64, ranged bool) {
	spec, isBytes := strings.CutPrefix(header, "bytes=")
	from, to, hasDash := strings.Cut(spec, "-")
	first, firstErr := strconv.ParseUint(from, 10, 63)
	last, lastErr := strconv.ParseUint(to, 10, 63)
	switch {
	case !isBytes || !hasDash:
	case from == "" && lastErr == nil:
		return max(size-int64(last), 0), size, true
	case firstErr == nil && to == "":
		return int64(first), size, true
	case firstErr == nil && lastErr == nil && first <= last:
		return int64(first), min(int64(last), size-1) + 1, true
	}
	return 0, size, false
}

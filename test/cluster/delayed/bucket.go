package delayed

import (
	"encoding/base64"
	"encoding/xml"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

const (
	// keysMax is S3's limit for the keys in one page of a list, and in one DeleteObjects request.
	keysMax = 1000
	// deleteBytesMax limits the body of a DeleteObjects request. A key has at most 1,024 bytes before it is escaped.
	deleteBytesMax = 8 << 20
)

type listResult struct {
	XMLName               xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ ListBucketResult"`
	Name                  string
	Prefix                string
	StartAfter            string `xml:",omitempty"`
	ContinuationToken     string `xml:",omitempty"`
	NextContinuationToken string `xml:",omitempty"`
	EncodingType          string `xml:",omitempty"`
	KeyCount              int
	MaxKeys               int
	IsTruncated           bool
	Contents              []listEntry
}

type listEntry struct {
	Key          string
	LastModified string
	ETag         string
	Size         int64
	StorageClass string
}

func (s *Server) list(w http.ResponseWriter, query url.Values) error {
	prefix := query.Get("prefix")
	after := query.Get("start-after")
	s.count(List, prefix, 1, 0)
	if query.Get("delimiter") != "" {
		return errNotImplemented
	}
	out := listResult{
		Name:              Bucket,
		MaxKeys:           keysMax,
		ContinuationToken: query.Get("continuation-token"),
		EncodingType:      query.Get("encoding-type"),
	}
	encode := func(key string) string { return key }
	if out.EncodingType == "url" {
		encode = func(key string) string { return strings.ReplaceAll(url.QueryEscape(key), "%2F", "/") }
	} else if out.EncodingType != "" {
		return invalidArgument("The only encoding type is url.")
	}
	out.Prefix = encode(prefix)
	out.StartAfter = encode(after)
	if query.Has("max-keys") {
		var err error
		if out.MaxKeys, err = strconv.Atoi(query.Get("max-keys")); err != nil || out.MaxKeys < 0 {
			return invalidArgument("max-keys is not a number of keys.")
		}
	}
	if out.ContinuationToken != "" {
		last, err := base64.StdEncoding.DecodeString(out.ContinuationToken)
		if err != nil {
			return invalidArgument("The continuation token is not from this server.")
		}
		after = string(last)
	}
	page, more := s.files.list(prefix, after, min(out.MaxKeys, keysMax))
	for _, o := range page {
		// S3 reports modification times in whole seconds.
		modified := o.modified.UTC().Format("2006-01-02T15:04:05") + ".000Z"
		out.Contents = append(out.Contents, listEntry{encode(o.key), modified, o.etag(), o.size, "STANDARD"})
	}
	out.KeyCount = len(page)
	out.IsTruncated = more
	if more {
		out.NextContinuationToken = base64.StdEncoding.EncodeToString([]byte(page[len(page)-1].key))
	}
	writeXML(w, http.StatusOK, out)
	return nil
}

func (s *Server) deleteMany(w http.ResponseWriter, r *http.Request) error {
	type entry struct {
		Key     string
		Code    string `xml:",omitempty"`
		Message string `xml:",omitempty"`
	}
	var in struct {
		Quiet  bool
		Object []entry
	}
	err := xml.NewDecoder(io.LimitReader(r.Body, deleteBytesMax)).Decode(&in)
	if err != nil || len(in.Object) == 0 || len(in.Object) > keysMax {
		s.count(Delete, "", 1, 0)
		return errMalformedXML
	}
	s.count(Delete, in.Object[0].Key, 1, 0)
	var out struct {
		XMLName xml.Name `xml:"http://s3.amazonaws.com/doc/2006-03-01/ DeleteResult"`
		Deleted []entry
		Error   []entry
	}
	for _, o := range in.Object {
		if err := s.files.remove(o.Key); err != nil {
			out.Error = append(out.Error, entry{o.Key, "InternalError", err.Error()})
		} else if !in.Quiet {
			out.Deleted = append(out.Deleted, entry{Key: o.Key})
		}
	}
	writeXML(w, http.StatusOK, out)
	return nil
}

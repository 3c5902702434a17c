package logfile

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"

	"ottla/internal/base/disk"
)

const (
	// EpochFileName, MetadataFileName and StartFileName are the names of the texts in a log's directory.
	EpochFileName    = "leader-epoch-checkpoint"
	MetadataFileName = "partition.metadata"
	StartFileName    = "log-start-offset"

	// EpochBytesMax, MetadataBytesMax and StartBytesMax are the sizes in bytes of the largest files that are read.
	EpochBytesMax    = 16 << 20 // a line per unclean start: far more than any log has
	MetadataBytesMax = 4 << 10
	StartBytesMax    = 4 << 10

	startFileVersion = 1
	// startFileVersionCleaned is that of a log that was compacted, which knows two more offsets.
	startFileVersionCleaned = 2
	// startFileVersionSparse is that of a log that was copied with holes. It adds Sparse and Jump.
	startFileVersionSparse = 3
)

// EpochStart says that batches from offset on carry the epoch.
type EpochStart struct {
	Epoch  int32
	Offset int64
}

// EncodeEpochs writes Kafka's leader-epoch-checkpoint: version, count, lines.
func EncodeEpochs(epochs []EpochStart) []byte {
	dst := append(strconv.AppendInt([]byte("0\n"), int64(len(epochs)), 10), '\n')
	for _, e := range epochs {
		dst = append(strconv.AppendInt(dst, int64(e.Epoch), 10), ' ')
		dst = append(strconv.AppendInt(dst, e.Offset, 10), '\n')
	}
	return dst
}

// DecodeEpochs reads it; epochs and offsets must ascend.
func DecodeEpochs(b []byte) ([]EpochStart, error) {
	lines := strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
	if len(lines) < 2 {
		return nil, fmt.Errorf("%w: epoch file has only %d lines", ErrCorrupt, len(lines))
	}
	version, err := strconv.Atoi(lines[0])
	if err != nil {
		return nil, fmt.Errorf("%w: invalid epoch file version %.20q", ErrCorrupt, lines[0])
	}
	if version != 0 {
		return nil, fmt.Errorf("%w: epoch file version %d, expected 0", ErrVersion, version)
	}
	if count, err := strconv.Atoi(lines[1]); err != nil || count != len(lines)-2 {
		return nil, fmt.Errorf("%w: epoch file declares %.20q entries, but contains %d", ErrCorrupt, lines[1], len(lines)-2)
	}
	var out []EpochStart
	for _, line := range lines[2:] {
		epoch, offset, ok := strings.Cut(line, " ")
		e, err1 := strconv.ParseInt(epoch, 10, 32)
		o, err2 := strconv.ParseInt(offset, 10, 64)
		if !ok || err1 != nil || err2 != nil || e < 0 || o < 0 {
			return nil, fmt.Errorf("%w: invalid epoch line %.60q", ErrCorrupt, line)
		}
		if n := len(out); n > 0 && (int32(e) <= out[n-1].Epoch || o < out[n-1].Offset) {
			return nil, fmt.Errorf("%w: epoch line %.60q is out of order after (%d, %d)", ErrCorrupt, line, out[n-1].Epoch, out[n-1].Offset)
		}
		out = append(out, EpochStart{int32(e), o})
	}
	return out, nil
}

// ReadEpochs returns nil epochs and ErrNotExist or ErrCorrupt where they must be derived from the log.
func ReadEpochs(fsys disk.FS, name string) ([]EpochStart, error) {
	b, err := disk.ReadFile(fsys, name, EpochBytesMax)
	switch {
	case errors.Is(err, disk.ErrTooLarge):
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case err != nil:
		return nil, err
	}
	return DecodeEpochs(b)
}

// TopicIDString is Kafka's text form of a topic id.
func TopicIDString(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// EncodeMetadata writes Kafka's partition.metadata.
func EncodeMetadata(topicID [16]byte) []byte {
	return fmt.Appendf(nil, "version: 0\ntopic_id: %s\n", TopicIDString(topicID))
}

// DecodeMetadata reads it.
func DecodeMetadata(b []byte) (topicID [16]byte, err error) {
	var seenVersion, seenID bool
	for line := range strings.Lines(string(b)) {
		key, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), ": ")
		switch {
		case ok && key == "version":
			if value != "0" {
				return topicID, fmt.Errorf("%w: metadata version %.20q, expected 0", ErrVersion, value)
			}
			seenVersion = true
		case ok && key == "topic_id":
			id, err := base64.RawURLEncoding.DecodeString(value)
			if err != nil || len(id) != len(topicID) {
				return topicID, fmt.Errorf("%w: invalid topic id %.40q", ErrCorrupt, value)
			}
			seenID = true
			copy(topicID[:], id)
		default:
			return topicID, fmt.Errorf("%w: invalid metadata line %.60q", ErrCorrupt, line)
		}
	}
	if !seenVersion || !seenID {
		return topicID, fmt.Errorf("%w: metadata is incomplete", ErrCorrupt)
	}
	return topicID, nil
}

// StartFile is the log-start-offset file: our only file that Kafka does not know.
type StartFile struct {
	Start    int64 // nothing below may be read again
	Recovery int64 // everything below is durable; a segment starts here
	Cleaned  int64 // the cleaner goes on here: below, it has removed what is superseded
	Holes    int64 // below, offsets may be missing because the cleaner has removed them; at least Cleaned
	// Sparse is the highest offset at which a batch of a copied log may follow a hole inside its segment. Unlike Holes,
	// it may be past the end of the log, and it permits no gap between segments.
	Sparse int64
	// Jump is the base offset of the last segment that was to start after a hole too large for one segment, or 0.
	Jump int64
}

// EncodeStart writes the log-start-offset file.
func EncodeStart(s StartFile) []byte {
	version := startFileVersion
	if s.Sparse > 0 {
		version = startFileVersionSparse
	} else if s.Cleaned > 0 || s.Holes > 0 {
		version = startFileVersionCleaned
	}
	out := fmt.Appendf(nil, "log-start-offset %d\nstart %d\nrecovery %d\n", version, s.Start, s.Recovery)
	if version >= startFileVersionCleaned {
		out = fmt.Appendf(out, "cleaned %d\nholes %d\n", s.Cleaned, s.Holes)
	}
	if version >= startFileVersionSparse {
		out = fmt.Appendf(out, "sparse %d\njump %d\n", s.Sparse, s.Jump)
	}
	return fmt.Appendf(out, "crc32c %08x\n", crc32.Checksum(out, castagnoli))
}

// DecodeStart reads it.
func DecodeStart(b []byte) (StartFile, error) {
	var version int
	if _, err := fmt.Fscanf(bytes.NewReader(b), "log-start-offset %d\n", &version); err != nil {
		return StartFile{}, fmt.Errorf("%w: log start file has an invalid header", ErrCorrupt)
	}
	if version < startFileVersion || version > startFileVersionSparse {
		return StartFile{}, fmt.Errorf("%w: log start file version %d, expected at most %d", ErrVersion, version, startFileVersionSparse)
	}
	i := bytes.LastIndex(b, []byte("crc32c "))
	if i < 0 || string(b[i:]) != fmt.Sprintf("crc32c %08x\n", crc32.Checksum(b[:i], castagnoli)) {
		return StartFile{}, fmt.Errorf("%w: log start file checksum mismatch", ErrCorrupt)
	}
	var s StartFile
	rest := bytes.NewReader(b[bytes.IndexByte(b, '\n')+1 : i])
	if _, err := fmt.Fscanf(rest, "start %d\nrecovery %d\n", &s.Start, &s.Recovery); err != nil || s.Start < 0 || s.Recovery < 0 {
		return StartFile{}, fmt.Errorf("%w: log start file has invalid offsets", ErrCorrupt)
	}
	if version >= startFileVersionCleaned {
		if _, err := fmt.Fscanf(rest, "cleaned %d\nholes %d\n", &s.Cleaned, &s.Holes); err != nil || s.Cleaned < 0 || s.Holes < s.Cleaned {
			return StartFile{}, fmt.Errorf("%w: log start file has invalid compaction offsets", ErrCorrupt)
		}
	}
	if version >= startFileVersionSparse {
		_, err := fmt.Fscanf(rest, "sparse %d\njump %d\n", &s.Sparse, &s.Jump)
		if err != nil || s.Jump < 0 || s.Sparse < s.Jump {
			return StartFile{}, fmt.Errorf("%w: log start file has invalid offsets of holes", ErrCorrupt)
		}
	}
	return s, nil
}

// ReadStart returns the zero StartFile where there is none.
func ReadStart(fsys disk.FS, name string) (StartFile, error) {
	b, err := disk.ReadFile(fsys, name, StartBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return StartFile{}, nil
	case errors.Is(err, disk.ErrTooLarge):
		return StartFile{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	case err != nil:
		return StartFile{}, fmt.Errorf("%w: %w", ErrIO, err)
	}
	return DecodeStart(b)
}

// CheckTopicID compares partition.metadata with the topic. A zero id matches all, and wants no file.
func CheckTopicID(fsys disk.FS, dir string, topicID [16]byte) (missing bool, err error) {
	if topicID == ([16]byte{}) {
		return false, nil
	}
	name := filepath.Join(dir, MetadataFileName)
	b, err := disk.ReadFile(fsys, name, MetadataBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("%w: %s: %w", ErrIO, name, err)
	}
	found, err := DecodeMetadata(b)
	if err != nil {
		return false, fmt.Errorf("%s: %w", name, err)
	}
	if found != topicID {
		return false, fmt.Errorf("%w: %s has topic id %s, expected %s", ErrTopicID, dir, TopicIDString(found), TopicIDString(topicID))
	}
	return false, nil
}

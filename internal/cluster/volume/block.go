package volume

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
)

// At level 2, each range of a file in a data object is stored as a run of blocks, each followed by its checksum. One
// request thus returns both bytes and checksums, and no block is shared between files. A table of checksums at the end
// of the object would double the requests of a takeover, and one in the checkpoint would grow with the data.
const (
	// storedBlockBytes is the content of a full block in a new data object. It equals the smallest fetch.
	storedBlockBytes = fetchMin
	// storedBlockBytesMax is the largest block that the format allows.
	storedBlockBytesMax = 1 << 20
)

// blockSummer computes the checksums of one object's blocks. They include the object's name and the block's offset, so
// that intact bytes in the wrong place are detected.
type blockSummer struct {
	name   uint32
	offset [8]byte
}

func newBlockSummer(object string) *blockSummer {
	return &blockSummer{name: crc32.Checksum([]byte(object), castagnoli)}
}

func (s *blockSummer) sum(at int64, content []byte) uint32 {
	binary.BigEndian.PutUint64(s.offset[:], uint64(at))
	return crc32.Update(crc32.Update(s.name, castagnoli, s.offset[:]), castagnoli, content)
}

// stored returns the range of the object that must be read to verify p, which must not be a list.
func (p piece) stored() span {
	from := p.At - int64(p.Skip)
	n := int64(p.Skip) + p.Bytes + int64(p.Rest)
	if block := int64(p.Block); block > 0 {
		n += (n + block - 1) / block * crc32.Size
	}
	return span{from, from + n}
}

// encode converts a new piece to its stored form, in place. buf has the length of p.stored, and ends with the content.
func (p piece) encode(buf []byte) {
	if p.Block == 0 {
		return
	}
	summer := newBlockSummer(p.Object)
	content := buf[int64(len(buf))-p.Bytes:]
	for at := 0; len(content) > 0; {
		n := copy(buf[at:], content[:min(len(content), int(p.Block))])
		binary.BigEndian.PutUint32(buf[at+n:], summer.sum(p.At+int64(at), buf[at:at+n]))
		at = at + n + crc32.Size
		content = content[n:]
	}
}

// decode verifies the bytes that the store returned for p.stored, and returns the content of p. It overwrites buf. If
// buf is short or corrupt, decode returns the content before the first bad block along with the error.
func (p piece) decode(buf []byte) (content []byte, err error) {
	s := p.stored()
	if int64(len(buf)) < s.bytes() {
		err = &objectError{p.Object, fmt.Sprintf("has fewer than %d bytes", s.to)}
	}
	content = buf
	if p.Block > 0 {
		content = buf[:0] // in place: without the checksums, the content never overtakes the block that is being read
		summer := newBlockSummer(p.Object)
		step := int64(p.Block) + crc32.Size
		for at := int64(0); at < s.bytes() && min(at+step, s.bytes()) <= int64(len(buf)); at += step {
			end := min(at+step, s.bytes()) - crc32.Size
			if summer.sum(s.from+at, buf[at:end]) != binary.BigEndian.Uint32(buf[end:]) {
				err = &objectError{p.Object, fmt.Sprintf("has the wrong checksum in the block at byte %d", s.from+at)}
				break
			}
			content = append(content, buf[at:end]...)
		}
	}
	content = content[min(len(content), int(p.Skip)):]
	return content[:min(int64(len(content)), p.Bytes)], err
}

// salvage is like decode, but continues after a bad block. It copies the intact blocks to their places in content, and
// returns the first error.
func (p piece) salvage(content, buf []byte) (first error) {
	for at := int64(0); at < p.Bytes; {
		end := p.Bytes
		if block := int64(p.Block); block > 0 {
			end = min(end, at+block-(int64(p.Skip)+at)%block)
		}
		one := p.slice(span{at, end})
		intact, err := one.decode(buf[min(one.stored().from-p.stored().from, int64(len(buf))):])
		copy(content[at:], intact)
		if first == nil {
			first = err
		}
		at = end
	}
	return first
}

package objects

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// ErrNoResponse is returned when Mem simulates a lost request or response.
var ErrNoResponse = errors.New("objects: no response")

// Mem is an in-memory Store. After SetFaults, it loses requests and responses, and applies requests late or twice, as
// networks and proxies do.
type Mem struct {
	late time.Duration
	mu   struct {
		sync.Mutex
		objects map[string]memObject
		names   map[string][]string // sorted, by directory, so that List does not slow down in a long simulation
		random  *rand.Rand          // nil until SetFaults is called
		faults  int                 // each kind of fault has a probability of 1/faults; 0 disables faults
		creates int
	}
}

type memObject struct {
	data     []byte
	modified time.Time
}

// NewMem returns an empty store without faults.
func NewMem() *Mem {
	m := &Mem{}
	m.mu.objects = map[string]memObject{}
	m.mu.names = map[string][]string{}
	return m
}

// SetFaults enables random faults, using the given seed. If every is n, each kind of fault affects one in n requests; 0
// disables faults. The parameter late is the maximum delay of a delayed request.
func (m *Mem) SetFaults(every int, seed uint64, late time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.late = late
	m.mu.faults = every
	m.mu.random = rand.New(rand.NewPCG(seed, 0))
}

// Clone returns a copy of the store with faults disabled.
func (m *Mem) Clone() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := NewMem()
	c.mu.objects = maps.Clone(m.mu.objects)
	for dir, names := range m.mu.names {
		c.mu.names[dir] = slices.Clone(names)
	}
	return c
}

// Creates returns the number of objects that Create has created.
func (m *Mem) Creates() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.creates
}

// The faults that drawFault picks. Get and List simulate only the first.
const (
	noFault = iota - 1
	lostResponse
	lateRequest
	lostRequest
	repeatedRequest // as by a proxy
)

// drawFault picks a random fault number and delay for a request. A number that the caller does not handle means no
// fault.
func (m *Mem) drawFault() (fault int, wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.faults <= 0 {
		return noFault, 0
	}
	return m.mu.random.IntN(m.mu.faults), time.Duration(m.mu.random.Int64N(int64(m.late) + 1))
}

// Create implements Store.
func (m *Mem) Create(ctx context.Context, name string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	data = slices.Clone(data)
	switch fault, wait := m.drawFault(); fault {
	case lostResponse:
		_ = m.create(name, data)
		return ErrNoResponse
	case lateRequest:
		time.AfterFunc(wait, func() { _ = m.create(name, data) })
		return ErrNoResponse
	case lostRequest:
		return ErrNoResponse
	case repeatedRequest:
		_ = m.create(name, data)
	}
	return m.create(name, data)
}

func (m *Mem) create(name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, taken := m.mu.objects[name]; taken {
		return fs.ErrExist
	}
	m.putLocked(name, data)
	m.mu.creates++
	return nil
}

func (m *Mem) putLocked(name string, data []byte) {
	m.mu.objects[name] = memObject{data: data, modified: time.Now()}
	dir, _ := path.Split(name)
	if i, found := slices.BinarySearch(m.mu.names[dir], name); !found {
		m.mu.names[dir] = slices.Insert(m.mu.names[dir], i, name)
	}
}

// Put implements Store.
func (m *Mem) Put(ctx context.Context, name string, data []byte) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.putLocked(name, slices.Clone(data))
	return nil
}

// Get implements Store.
func (m *Mem) Get(ctx context.Context, name string, off, n int64) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if fault, _ := m.drawFault(); fault == lostResponse {
		return nil, ErrNoResponse
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	o, found := m.mu.objects[name]
	if !found {
		return nil, fs.ErrNotExist
	}
	data := o.data[min(off, int64(len(o.data))):]
	if n >= 0 && n < int64(len(data)) {
		data = data[:n]
	}
	return slices.Clone(data), nil
}

// List implements Store.
func (m *Mem) List(ctx context.Context, prefix, after string, limit int) (out []Object, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if fault, _ := m.drawFault(); fault == lostResponse {
		return nil, ErrNoResponse
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	first := max(prefix, after+"\x00") // the lowest name that can be listed
	for _, names := range m.mu.names {
		start, _ := slices.BinarySearch(names, first)
		for i, name := range names[start:] {
			if i == limit || !strings.HasPrefix(name, prefix) {
				break
			}
			o := m.mu.objects[name]
			out = append(out, Object{Name: name, Size: int64(len(o.data)), Modified: o.modified})
		}
	}
	// Each directory has contributed up to limit objects, in no order among the directories.
	slices.SortFunc(out, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return out[:min(len(out), limit)], nil
}

// Delete implements Store.
func (m *Mem) Delete(ctx context.Context, names []string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range names {
		delete(m.mu.objects, name)
		dir, _ := path.Split(name)
		if i, found := slices.BinarySearch(m.mu.names[dir], name); found {
			m.mu.names[dir] = slices.Delete(m.mu.names[dir], i, i+1)
		}
	}
	return nil
}

package member

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ottla/internal/cluster/objects"
	"ottla/internal/cluster/volume"
	"ottla/internal/disk"
)

const (
	// beatInterval is how often a broker says that it lives, and how often others look.
	beatInterval = 3 * time.Second
	// silenceMax is after how long without a beat an owner is replaced.
	silenceMax = 9 * time.Second
	// closeMax is how long the last changes may take to reach the store at a stop.
	closeMax = time.Minute
	// againPause is the time before a broker that could not go on opens the volume again, and portPause that before one whose address was taken does.
	againPause, portPause = time.Second, 10 * time.Second
	// noteInterval is how often a broker that serves notes on its disk how far the data is.
	noteInterval = time.Minute
)

// Place is what a broker serves on.
type Place struct {
	ID     int32
	Dir    string // of the volume
	Volume *volume.Volume
	View   *View
}

// Server is a broker that serves.
type Server interface {
	// Stop ends it; clients have until ctx ends.
	Stop(ctx context.Context) error
	// Offline is closed when it can write no more.
	Offline() <-chan struct{}
}

// Options say which broker this is. All but ID and StopMax are required.
type Options struct {
	Store objects.Store
	Local disk.FS // its syncs are needed for what a broker knows of itself, not for the copy of the volume
	Path  string  // the broker's directory
	ID    int32
	HasID bool // or else a number is given out
	// Tell returns what others are told besides. Whoever stands by looks at its Address whether the process still listens.
	Tell    func() Entry
	Volume  volume.Options // how the volume is kept; where is set here
	StopMax time.Duration  // for clients, at a stop
	// Serve starts a broker.
	Serve func(context.Context, Place) (Server, error)
	// StandBy is called when another broker serves; what it returns, before this one does.
	StandBy func(*View) (end func(), err error)
	// Listens says whether a process listens at an address: nil or refused mean that it was found out, any other error that it was not.
	Listens func(ctx context.Context, address string) error
	Logger  *slog.Logger
}

// errAgain says that the volume is somebody else's, or could not be served: this broker stands by.
var errAgain = errors.New("member: stand by")

type member struct {
	o       Options
	dir     *directory
	id      int32
	self    identity // as the directory has it; of run
	process uint64
	known   int32  // the highest epoch of the volume that was seen; of run
	owned   int32  // the last epoch that was this broker's; of run
	reason  string // why it takes over; of run
	failed  chan error
	twin    Entry         // that was found at the last beat; of beat
	covered atomic.Bool   // a twin that has to end wrote over the entry
	drained chan struct{} // the broker is to serve no more
	view    View
	news    struct { // the last of each broker
		sync.Mutex
		of map[int32]heard
	}

	turn chan struct{} // held while the entry is written
	mu   struct {
		sync.Mutex
		entry  Entry
		volume *volume.Volume // nil: it is not owned
		told   bool           // the entry was written once
	}
}

// Run stands by, takes over, serves, and stands by again when another broker has taken over, until ctx ends. Then it hands the volume over.
func Run(ctx context.Context, o Options) error {
	m := &member{o: o, process: rand.Uint64(), failed: make(chan error, 1), drained: make(chan struct{}, 1), turn: make(chan struct{}, 1)}
	m.news.of = map[int32]heard{}
	var err error
	if m.dir, err = openDirectory(o.Local, o.Path); err != nil {
		return err
	}
	err = m.run(ctx)
	return errors.Join(err, m.dir.lock.Close())
}

func (m *member) run(ctx context.Context) (err error) {
	given := m.dir.last.ID
	if m.id = m.o.ID; !m.o.HasID {
		if given == 0 {
			if given, err = giveID(ctx, m.o.Store, m.process); err != nil {
				return fmt.Errorf("get a number for this broker: %w", err)
			}
		}
		m.id = given
	}
	before, err := read(ctx, m.o.Store, entryName(m.id))
	if err != nil {
		return err
	}
	switch {
	case before.Process == m.dir.last.Process:
		m.owned = before.Epoch
	case m.lives(ctx, &before):
		return twins(m.id, &before)
	}
	if err := m.dir.checkStore(ctx, m.o.Store); err != nil {
		return err
	}
	m.self = identity{ID: given, Process: m.process, Epoch: m.dir.last.Epoch, Position: m.dir.last.Position}
	if err := m.dir.remember(m.self); err != nil {
		return err
	}
	beating, stopBeats := context.WithCancel(context.WithoutCancel(ctx))
	var beats sync.WaitGroup
	beats.Go(func() { m.beats(beating) })
	defer beats.Wait()
	defer stopBeats()
	for {
		err := m.turnOver(ctx)
		if !errors.Is(err, errAgain) {
			return err
		}
		select {
		case err := <-m.failed:
			return err
		default:
		}
	}
}

// lives says whether a process still has the number that this one is to get: it listens where it said, and goes on to tell others.
func (m *member) lives(ctx context.Context, e *Entry) bool {
	if e.Process == 0 || e.State == Left || errors.Is(m.o.Listens(ctx, e.Address), syscall.ECONNREFUSED) {
		return false
	}
	select {
	case <-time.After(2 * beatInterval):
	case <-ctx.Done():
	}
	now, err := read(ctx, m.o.Store, entryName(m.id))
	return err == nil && now.isNews(e)
}

func twins(id int32, other *Entry) error {
	return fmt.Errorf("two brokers have the number %d, this one and that at %s: give each a node.id of its own, or leave it out", id, other.Address)
}

// turnOver stands by, and then serves for as long as it can. A nil error means that ctx has ended.
func (m *member) turnOver(ctx context.Context) error {
	end, err := m.o.StandBy(&m.view)
	if err != nil {
		return err
	}
	ended := sync.OnceFunc(end)
	defer ended()
	m.tell(ctx, StandsBy, m.owned)
	epoch, err := m.await(ctx)
	if err != nil {
		if ctx.Err() != nil {
			m.leave()
			return nil
		}
		return err
	}
	return m.own(ctx, epoch, ended)
}

// own replaces the owner of an epoch, and serves.
func (m *member) own(ctx context.Context, replace int32, before func()) error {
	o, asked := m.o.Volume, false
	o.Store, o.Local, o.Dir, o.Logger = m.o.Store, disk.NewUnsynced(m.o.Local), filepath.Join(m.dir.path, volumeDir), m.o.Logger
	o.Replace = func(epoch int32) error {
		if epoch != replace || asked { // asked twice, the owner lives and has gone on
			m.known = max(m.known, epoch)
			return errAgain
		}
		asked = true
		return nil
	}
	epoch := int32(0)
	o.Taken = func(taken int32) {
		epoch, m.known, m.owned = taken, taken, taken
		m.o.Logger.Info("this broker takes over", "reason", m.reason, "epoch", taken)
		m.tell(ctx, TakesOver, taken)
	}
	v, err := volume.Open(ctx, o)
	if errors.Is(err, volume.ErrNoCache) { // somebody has deleted a part of the copy, which was one when this process began
		if err = o.Local.RemoveAll(o.Dir); err == nil {
			v, err = volume.Open(ctx, o)
		}
	}
	if err != nil {
		return m.gaveUp(ctx, epoch, err)
	}
	before()
	server, err := m.o.Serve(ctx, Place{m.id, o.Dir, v, &m.view})
	if err != nil {
		if isLost(v) {
			err = volume.ErrLost
		}
		_ = v.Close(expired()) // nothing was written that anybody waits for
		return m.gaveUp(ctx, epoch, err)
	}
	select {
	case <-m.drained: // of the last time
	default:
	}
	m.setVolume(v)
	defer m.setVolume(nil)
	m.look(ctx)
	m.tell(ctx, Serves, epoch)
	m.forgetLeft(ctx)
	return m.serve(ctx, server, v, epoch)
}

// serve returns when this broker serves no more.
func (m *member) serve(ctx context.Context, server Server, v *volume.Volume, epoch int32) (err error) {
	notes := time.NewTicker(noteInterval)
	defer notes.Stop()
	defer m.note(v, epoch)
	for served := true; served; {
		m.note(v, epoch)
		served = false
		select {
		case <-notes.C:
			served = true
		case <-ctx.Done():
			return m.handOver(server, v, epoch)
		case err = <-m.failed:
			return errors.Join(err, m.handOver(server, v, epoch))
		case <-m.drained:
			m.o.Logger.Info("this broker is drained: another one takes over")
			if err := m.handOver(server, v, epoch); err != nil {
				m.o.Logger.Warn("the data was not handed over in order", "error", err)
			}
			return errAgain
		case <-v.Lost():
		case <-server.Offline():
		}
	}
	if isLost(v) {
		m.known = max(m.known, epoch+1)
	} else {
		m.o.Logger.Error("this broker cannot go on: its data is opened again from the store, here or by another broker")
	}
	_ = server.Stop(expired()) // what it could not write is nobody's
	_ = v.Close(expired())
	return m.again(ctx, epoch, againPause)
}

// note remembers how far the log of the volume is, so that a store that was restored to an older state is noticed.
func (m *member) note(v *volume.Volume, epoch int32) {
	m.self.Epoch, m.self.Position = epoch, v.Position()
	if err := m.dir.remember(m.self); err != nil {
		m.o.Logger.Warn("it was not noted how far the data is: a store that is restored to an older state would not be noticed", "error", err)
	}
}

// gaveUp judges why the volume is not served. epoch is 0 if it was never this broker's.
func (m *member) gaveUp(ctx context.Context, epoch int32, err error) error {
	switch {
	case errors.Is(err, errAgain):
		return errAgain
	case errors.Is(err, volume.ErrLost):
		m.known = max(m.known, epoch+1)
		return errAgain
	}
	if epoch > 0 {
		m.tellLast(Left, epoch)
	}
	switch {
	case ctx.Err() != nil:
		return nil
	case errors.Is(err, syscall.EADDRINUSE): // the process that served before may have stopped without having ended
		m.o.Logger.Error("this broker cannot serve yet", "error", err)
		return m.again(ctx, epoch, portPause)
	}
	return err
}

// again gives the volume away if it is this broker's still.
func (m *member) again(ctx context.Context, epoch int32, pause time.Duration) error {
	if m.known == epoch {
		m.tell(ctx, Left, epoch)
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return errAgain
}

// handOver stops in order: whoever takes over finds all that was written.
func (m *member) handOver(server Server, v *volume.Volume, epoch int32) error {
	m.tellLast(Stops, epoch)
	clients, cancel := context.WithTimeout(context.Background(), m.o.StopMax)
	defer cancel()
	err := server.Stop(clients)
	last, cancelLast := context.WithTimeout(context.Background(), closeMax)
	defer cancelLast()
	if closeErr := v.Close(last); closeErr != nil {
		err = errors.Join(err, fmt.Errorf("hand the data over: %w", closeErr))
	}
	m.setVolume(nil)
	m.tellLast(Left, epoch)
	return err
}

// leave removes what a broker has told that stood by, unless others have to know that it owned the volume last.
func (m *member) leave() {
	if m.owned > 0 {
		m.tellLast(Left, m.owned)
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), beatInterval)
	defer cancel()
	_ = m.o.Store.Delete(ctx, []string{entryName(m.id)})
}

// forgetLeft removes what brokers have told that have left. That of the last owner is of use until there is another one.
func (m *member) forgetLeft(ctx context.Context) {
	all, err := Entries(ctx, m.o.Store)
	for _, e := range all {
		if err == nil && e.State == Left && e.ID != m.id {
			err = m.o.Store.Delete(ctx, []string{entryName(e.ID)})
		}
	}
	if err != nil {
		m.o.Logger.Debug("what brokers have told that have left was not removed", "error", err)
	}
}

func isLost(v *volume.Volume) bool {
	select {
	case <-v.Lost():
		return true
	default:
		return false
	}
}

func expired() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}

func (m *member) setVolume(v *volume.Volume) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.volume = v
}

// tell changes what the others are told, and tells it.
func (m *member) tell(ctx context.Context, s State, epoch int32) {
	m.mu.Lock()
	m.mu.entry.State, m.mu.entry.Epoch = s, epoch
	m.mu.Unlock()
	m.beat(ctx)
}

// tellLast does so also if the process is about to end.
func (m *member) tellLast(s State, epoch int32) {
	ctx, cancel := context.WithTimeout(context.Background(), beatInterval)
	defer cancel()
	m.tell(ctx, s, epoch)
}

// beats tells the others again and again that this process lives, and finds out whether the volume is still its own also if nobody writes.
func (m *member) beats(ctx context.Context) {
	for {
		pause := beatInterval
		if m.covered.Swap(false) {
			pause /= 2 // a twin that beats in step with this process, and writes last, would only ever read its own entry
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
		m.mu.Lock()
		v := m.mu.volume
		m.mu.Unlock()
		m.beat(ctx)
		if v != nil {
			m.look(ctx)
			if IsDrained(ctx, m.o.Store, m.id) {
				select {
				case m.drained <- struct{}{}:
				default:
				}
			}
			limited, cancel := context.WithTimeout(ctx, beatInterval)
			_ = v.Prove(limited) // the volume tells that it is lost
			cancel()
		}
	}
}

// beat writes the entry. One that fails is made up for by the next.
func (m *member) beat(ctx context.Context) {
	m.turn <- struct{}{}
	defer func() { <-m.turn }()
	m.mu.Lock()
	e := &m.mu.entry
	told := m.o.Tell()
	told.Format, told.ID, told.Process, told.Beat, told.State, told.Epoch = formatVersion, m.id, m.process, e.Beat+1, e.State, e.Epoch
	*e = told
	text, err := json.Marshal(e)
	before := m.mu.told
	m.mu.Unlock()
	if err != nil {
		panic("BUG: " + err.Error())
	}
	limited, cancel := context.WithTimeout(ctx, beatInterval)
	defer cancel()
	if before && m.hasTwin(limited) {
		return
	}
	if m.o.Store.Put(limited, entryName(m.id), text) == nil {
		m.mu.Lock()
		m.mu.told = true
		m.mu.Unlock()
	}
}

// hasTwin finds another process with the same number. The one with the lower process number ends.
func (m *member) hasTwin(ctx context.Context) bool {
	e, err := read(ctx, m.o.Store, entryName(m.id))
	if err != nil || e.Process == m.process || e.Process == 0 || e.State == Left {
		return false
	}
	if e.Process < m.process {
		m.covered.Store(true)
		return false
	}
	before := m.twin
	if m.twin = e; before.Process != e.Process || before.Beat == e.Beat {
		return false // one that does not go on is what a dead process has sent, and the store has taken late
	}
	select {
	case m.failed <- twins(m.id, &e):
	default:
	}
	return true
}

package broker

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/metrics"
	"ottla/internal/protocol/wire"
	"ottla/internal/security/login"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
)

// testFront is broker 1, a front with a real copy of the catalog of a real controller. It is its own Cluster. The copy
// advances only through follow, CatchUp and Forward. At first, the layout assigns everything to broker 2.
type testFront struct {
	*stack
	controller *permissionFixture
	layout     *layout.Layout

	stale      bool          // Current returns false
	cutOff     bool          // CatchUp times out
	forwardErr error         // Forward fails
	delay      time.Duration // of Forward

	catchUps, forwards atomic.Int32
}

// withFront runs a test on a fake clock.
func withFront(t *testing.T, test func(t *testing.T, f *testFront)) {
	synctest.Test(t, func(t *testing.T) {
		w := newPermissionFixture(t)
		w.renew()
		f := &testFront{controller: w, stack: &stack{tb: t, session: new(*w.session), catalog: emptyCopy(t)}}
		logins, err := login.New(login.Options{Store: userStore{}})
		if err != nil {
			t.Fatal(err)
		}
		f.b = New(Options{
			Catalog: f.catalog, Cluster: f, Layout: func() *layout.Layout { return f.layout }, NodeID: 1, Logins: logins,
			DataDir: stackDir, Metrics: metrics.New(), AutoCreate: func() bool { return w.auto },
			Advertised: func(string) (string, int32) { return "one", 1 },
		})
		f.assign(2)
		f.follow(f.catalog)
		test(t, f)
	})
}

func emptyCopy(t *testing.T) *catalog.Catalog {
	c, err := catalog.NewCopy(catalog.Options{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// assign sets a layout with one volume for each owner. Broker 4 is offline, and broker 5 lacks the clients' listener.
// The run number of a volume is its owner's id minus 1, so that of broker 1 equals the run number of the test's homes.
func (f *testFront) assign(owners ...int32) {
	at := func(address string) map[string]string { return map[string]string{"PLAINTEXT": address} }
	f.layout = &layout.Layout{Controller: owners[0], Brokers: []layout.Broker{
		{ID: 1, Listeners: at("one:1")}, {ID: 2, Listeners: at("two:2")}, {ID: 3, Listeners: at("three:3")},
		{ID: 4, Listeners: at("four:4"), Offline: true}, {ID: 5},
	}}
	for i, owner := range owners {
		share := layout.Share{Number: uint32(i), Modulus: uint32(len(owners))}
		f.layout.Slots = append(f.layout.Slots, layout.Volume{Share: share, Owner: owner, Run: max(owner-1, layout.None)})
	}
}

// open adds a home for a volume of the layout. All homes share the controller's data.
func (f *testFront) open(volume int) *Home {
	h := new(*f.controller.b.o.Home)
	h.Share = f.layout.Slots[volume].Share
	f.b.AddHome(h)
	return h
}

// in returns a partition of t that belongs to a volume of the layout.
func (f *testFront) in(t *catalog.Topic, volume int) (index int32) {
	for !f.layout.Slots[volume].Has(t.Number(index)) {
		index++
	}
	return index
}

// groupIn returns a group whose coordinator belongs to a volume of the layout.
func (f *testFront) groupIn(volume int) string {
	t := f.b.topicByName(internalTopic(coordinatorGroup))
	for i := 0; ; i++ {
		if name := fmt.Sprint("group", i); shardOf(t, name) == f.in(t, volume) {
			return name
		}
	}
}

func (f *testFront) follow(c *catalog.Catalog) {
	update, err := f.controller.catalog.Since(c.Revision())
	if err == nil && update != nil {
		err = c.Apply(update)
	}
	if err != nil {
		f.tb.Error(err)
	}
}

// drop deletes a topic on the controller, if it exists, and waits for its removal.
func (f *testFront) drop(name string) {
	f.controller.do(deleteRequest(doomed(name, [16]byte{})), 6)
	synctest.Wait()
}

func (f *testFront) Current(time.Time) bool { return !f.stale }

func (f *testFront) CatchUp(ctx context.Context) error {
	if f.catchUps.Add(1); f.cutOff {
		<-ctx.Done()
		return ctx.Err()
	}
	f.follow(f.catalog)
	return nil
}

func (f *testFront) Forward(ctx context.Context, req *Forwarded) (*ForwardResult, error) {
	if f.forwards.Add(1); f.forwardErr != nil {
		return nil, f.forwardErr
	}
	<-time.After(f.delay)
	result, err := f.controller.b.ServeForwarded(ctx, throughJSON(f.tb, req))
	if err != nil {
		return nil, err
	}
	if req.Changes() {
		f.follow(f.catalog)
	}
	return throughJSON(f.tb, result), nil
}

func throughJSON[T any](tb testing.TB, in *T) (out *T) {
	text, err := json.Marshal(in)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		tb.Error(err)
	}
	return out
}

// eachCase calls test with each request of permissionCases, which covers all of apiTable.
func (f *testFront) eachCase(test func(name string, a api, c *permissionCase, req kmsg.Request, version int16)) {
	for _, a := range apiTable {
		for i, c := range permissionCases[a.name] {
			f.controller.renew()
			req := kmsg.RequestForKey(a.key)
			if c.open == "" {
				req = c.request(f.controller)
			}
			f.follow(f.catalog)
			f.catchUps.Store(0)
			f.forwards.Store(0)
			test(fmt.Sprintf("%s %d", a.name, i+1), a, &c, req, cmp.Or(c.version, a.max))
		}
	}
}

// pipelined starts a request on the connection f.session.
func (f *testFront) pipelined(req kmsg.Request, version int16) wire.Reply {
	r := f.request(req, version)
	r.Session = f.session
	return f.b.Handle(f.tb.Context(), r)
}

// codeClosed stands for a connection that was closed without a response.
const codeClosed int16 = -99

// codesOf sends a request, and returns the distinct error codes of the response.
func (s *stack) codesOf(req kmsg.Request, version int16) []int16 {
	s.tb.Helper()
	resp, _ := s.b.Handle(s.tb.Context(), s.request(req, version)).Wait(s.tb.Context())
	if resp == nil {
		return []int16{codeClosed}
	}
	found := map[int16]bool{}
	errorCodesIn(reflect.ValueOf(s.finish(wire.Ready(resp), req.ResponseKind(), version)), found)
	delete(found, codeNone)
	return slices.Sorted(maps.Keys(found))
}

// expect sends a request, and checks that want is the only error code of the response.
func (s *stack) expect(name string, want int16, req kmsg.Request, version int16) {
	s.tb.Helper()
	if got := s.codesOf(req, version); len(got) > 1 || append(got, codeNone)[0] != want {
		s.tb.Errorf("%s: got codes %v, want %d", name, got, want)
	}
}

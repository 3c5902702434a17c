package server

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/protocol/wire"
)

// connectAs opens a connection that has made one request with the given client id.
func (f *fixture) connectAs(t *testing.T, ip, clientID string) {
	t.Helper()
	c := f.pipes.dial(t, ip)
	c.raw.ClientID = clientID
	if _, err := c.Write(c.raw.Encode(cluster())); err != nil {
		t.Fatal(err)
	}
	c.expect(1)
}

func TestWarningNamesTheClientWithTheMostConnections(t *testing.T) {
	handler := func(ctx context.Context, r *wire.Request) wire.Reply {
		r.Session.SoftwareName, r.Session.SoftwareVersion = "lib", "1.2"
		return echo(ctx, r)
	}
	o := Options{
		ConnectionsMax:      7,
		ConnectionsPerIPMax: 3,
		FoldClientID:        func(id string) string { return strings.TrimRight(id, "0123456789") },
	}
	bubble(t, handler, o, func(t *testing.T, f *fixture) {
		wantLast := func(lines int, want string) {
			t.Helper()
			synctest.Wait()
			if got := f.logs.text(); strings.Count(got, "\n") != lines || !strings.HasSuffix(got, want+"\n") {
				t.Errorf("want %d lines that end with %s, got:\n%s", lines, want, got)
			}
		}
		f.connectAs(t, "10.0.0.1", "steady")
		f.connectAs(t, "10.0.0.1", "steady")
		f.connectAs(t, "10.0.0.2", "leak\n1")
		f.connectAs(t, "10.0.0.2", "leak\n2")
		if o, crowded := f.Crowded(0.8); crowded {
			t.Errorf("crowded below both limits: %+v", o)
		}
		f.connectAs(t, "10.0.0.1", "leak\n3")
		if o, _ := f.Crowded(0.8); o.Limit != overPerIP || o.Open != 3 || o.Client.ClientID != "steady" {
			t.Errorf("with one full address: %+v", o)
		}
		f.pipes.dial(t, "10.0.0.1").expectClosed()
		wantLast(1, `limit=max.connections.per.ip max=3 connections=2 client=steady library="lib 1.2" user=ANONYMOUS `+
			`address=10.0.0.1 addresses=1`)

		f.connectAs(t, "10.0.0.3", "leak\n4")
		f.pipes.dial(t, "10.0.0.4")
		f.pipes.dial(t, "10.0.0.9").expectClosed() // too soon for another line
		<-time.After(quietLogPeriod + time.Second) // fake time
		f.pipes.dial(t, "10.0.0.9").expectClosed()
		wantLast(2, `limit=max.connections max=7 connections=4 client="leak\n" library="lib 1.2" user=ANONYMOUS `+
			`address=10.0.0.2 addresses=3 omitted=1`)
	})
}

func TestConsoleHasABoundedAllowance(t *testing.T) {
	logIn := func(context.Context) (string, time.Time, error) { return wire.Anonymous, time.Time{}, nil }
	for _, o := range []Options{{ConnectionsMax: 1}, {ConnectionsPerIPMax: 1}} {
		bubble(t, echo, o, func(t *testing.T, f *fixture) {
			console := func() *client {
				nc, err := f.Connect(t.Context(), "pipes", netip.MustParseAddrPort("10.0.0.1:1"), logIn)
				if err != nil {
					t.Fatal(err)
				}
				return newClient(t, nc)
			}
			f.connectAs(t, "10.0.0.1", "leak")
			for range consoleAllowance {
				f.pipes.dial(t, "10.0.0.1").expectClosed()
				c := console()
				c.send(cluster())
				c.expect(1)
			}
			console().expectClosed()
		})
	}
}

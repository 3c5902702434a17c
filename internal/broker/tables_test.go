package broker

import (
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/metrics"
	"ottla/internal/security/acl"
	"ottla/internal/security/login"
	"ottla/internal/security/quota"
	"ottla/internal/storage/catalog"
)

// newTableFollower returns a broker without users, ACLs or quotas, and a function that changes them.
func newTableFollower(tb testing.TB) (*Broker, func(catalog.Table, ...catalog.Entry)) {
	tb.Helper()
	logins, err := login.New(login.Options{Listeners: map[string]login.Listener{"SASL": {Mechanisms: []string{login.Plain}}}})
	if err != nil {
		tb.Fatal(err)
	}
	b := New(Options{Logins: logins, Rules: acl.NewAuthorizer(acl.Options{}, nil), Metrics: metrics.New(), Logger: slog.New(slog.DiscardHandler)})
	return b, func(t catalog.Table, entries ...catalog.Entry) {
		tb.Helper()
		if err := b.TableChanged(t, entries); err != nil {
			tb.Fatal(err)
		}
	}
}

// storedRoot returns the entry of a user named root.
func storedRoot(tb testing.TB, password string, super bool) catalog.Entry {
	tb.Helper()
	store := userStore{}
	logins, err := login.New(login.Options{Store: store})
	if err == nil {
		_, err = logins.Bootstrap("root", password)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return catalog.Entry{Key: "user root", Value: strings.Replace(store["user root"], `"super":true`, fmt.Sprint(`"super":`, super), 1)}
}

// storedReadACL returns the entry of an ACL that lets root read a topic.
func storedReadACL(topic string) catalog.Entry {
	r := acl.Rule{Resource: ofTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: topic, Principal: "User:root", Host: acl.AnyHost,
		Operation: opRead, Permission: kmsg.ACLPermissionTypeAllow}
	return catalog.Entry{Key: r.Key()}
}

func storedByteRate(user string, rate float64) catalog.Entry {
	e := quota.Entity{User: quota.Name{Text: user}}
	return catalog.Entry{Key: e.Key(), Value: quota.Limits{quota.ProducerBytes: rate}.Text()}
}

func rootMayRead(b *Broker, topic string) bool {
	return b.o.Rules.Allowed(acl.Requester{Principal: "User:root"}, opRead, ofTopic, topic)
}

func TestTableChangedUsers(t *testing.T) {
	b, change := newTableFollower(t)
	valid := func(password string) bool {
		return b.o.Logins.CheckPassword(t.Context(), "SASL", netip.IPv6Loopback(), "root", password) == nil
	}
	super := storedRoot(t, "first", true)
	for _, next := range []catalog.Entry{storedRoot(t, "second", false), {Key: super.Key, Removed: true}} {
		if change(catalog.TableUsers, super); !valid("first") || !rootMayRead(b, "a") {
			t.Fatal("the super user is not in effect")
		}
		if change(catalog.TableUsers, next); valid("first") || rootMayRead(b, "a") || valid("second") == next.Removed {
			t.Errorf("removed=%v: the cached password or the super user status is still in effect", next.Removed)
		}
	}
}

func TestTableChangedACLs(t *testing.T) {
	b, change := newTableFollower(t)
	change(catalog.TableACLs, storedReadACL("a"), storedReadACL("b"))
	change(catalog.TableACLs, catalog.Entry{Key: storedReadACL("a").Key, Removed: true}, storedReadACL("c"))
	if rootMayRead(b, "a") || !rootMayRead(b, "b") || !rootMayRead(b, "c") {
		t.Errorf("got %v, want ACLs for b and c", b.o.Rules.Find(&acl.Filter{}))
	}
	b.o.Rules = nil // authorization is disabled
	change(catalog.TableACLs, storedReadACL("a"))
	change(catalog.TableUsers, catalog.Entry{Key: "user root", Removed: true})
}

func TestTableChangedQuotas(t *testing.T) {
	b, change := newTableFollower(t)
	now := time.Now()
	delayed := func(user string, bytes float64) bool {
		return b.o.Quotas.Count(quota.Client{User: user}, quota.ProducerBytes, bytes, now) > 0
	}
	if change(catalog.TableQuotas, storedByteRate("a", 1000), storedByteRate("b", 1000)); !delayed("a", 1e6) {
		t.Error("a new quota is not in effect")
	}
	if change(catalog.TableQuotas, storedByteRate("a", 2000)); delayed("a", 1) {
		t.Error("a changed quota kept its meter")
	}
	if change(catalog.TableQuotas, catalog.Entry{Key: storedByteRate("a", 1).Key, Removed: true}); delayed("a", 1e6) || !delayed("b", 1e6) {
		t.Error("want only the quota of b after removing that of a")
	}
}

func TestTableChangedRejectsInvalidEntries(t *testing.T) {
	b, _ := newTableFollower(t)
	for table, entries := range map[catalog.Table][]catalog.Entry{
		catalog.TableUsers:  {storedRoot(t, "secret", true), {Key: "user b", Value: "{"}},
		catalog.TableACLs:   {storedReadACL("a"), {Key: "x"}},
		catalog.TableQuotas: {storedByteRate("a", 1), {Key: storedByteRate("b", 1).Key, Value: "{"}},
	} {
		if err := b.TableChanged(table, entries); err == nil || len(b.o.Logins.Users()) > 0 || rootMayRead(b, "a") || !b.o.Quotas.Empty() {
			t.Errorf("table %d: got %v, want an error and no change", table, err)
		}
	}
}

// BenchmarkTableChanged measures how long a new broker needs for a full table.
func BenchmarkTableChanged(b *testing.B) {
	tables, user := map[catalog.Table][]catalog.Entry{}, storedRoot(b, "secret", false).Value
	for i := range catalog.TableEntriesMax {
		name := fmt.Sprint("n", i)
		tables[catalog.TableUsers] = append(tables[catalog.TableUsers], catalog.Entry{Key: "user " + name, Value: user})
		tables[catalog.TableACLs] = append(tables[catalog.TableACLs], storedReadACL(name))
		tables[catalog.TableQuotas] = append(tables[catalog.TableQuotas], storedByteRate(name, 1))
	}
	for name, table := range map[string]catalog.Table{"users": catalog.TableUsers, "acls": catalog.TableACLs, "quotas": catalog.TableQuotas} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				_, change := newTableFollower(b)
				change(table, tables[table]...)
			}
		})
	}
}

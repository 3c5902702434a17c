package acl

import (
	"fmt"
	"testing"
	"time"
)

// TestReplacedRule checks that AllowedSome never denies access while one allow rule is being replaced by another.
func TestReplacedRule(t *testing.T) {
	rules := [2]Rule{{topic, literal, "a", "User:alice", AnyHost, write, allow}, {topic, literal, "b", "User:alice", AnyHost, write, allow}}
	// Add many allow rules that one deny rule overrides. They slow down AllowedSome, so that the rules can change while
	// it runs.
	others := []Rule{{topic, prefix, "x", "User:alice", AnyHost, write, deny}}
	for i := range 500 {
		others = append(others, Rule{topic, literal, fmt.Sprint("x", i), "User:alice", AnyHost, write, allow})
	}
	b := NewAuthorizer(Options{}, others)
	b.Change(rules[:1], nil)
	end := make(chan struct{})
	changed := make(chan struct{})
	go func() {
		defer close(changed)
		for i := 1; ; i++ {
			select {
			case <-end:
				return
			default:
				b.Change(rules[i%2:i%2+1], nil)
				b.Change(nil, rules[(i+1)%2:(i+1)%2+1])
			}
		}
	}()
	for began := time.Now(); time.Since(began) < 300*time.Millisecond; {
		if !b.AllowedSome(Requester{"User:alice", here}, write, topic) {
			t.Error("alice may write to no topic")
			break
		}
	}
	close(end)
	<-changed
}

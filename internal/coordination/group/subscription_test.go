package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestDroppedTopicOfClassicGroup(t *testing.T) {
	type value = kmsg.GroupMetadataValue
	for name, c := range map[string]struct {
		edit func(*value)
		want bool
	}{
		"all read another topic": {nil, true},
		"one still reads it":     {func(v *value) { v.Members[1].Subscription = subscription("old") }, false},
		"one is unreadable":      {func(v *value) { v.Members[1].Subscription = []byte("?") }, false},
		"workers":                {func(v *value) { v.ProtocolType = "connect" }, false},
		"no members":             {func(v *value) { v.Members = nil }, false},
		"an empty subscription": {func(v *value) {
			v.Members = v.Members[:1]
			v.Members[0].Subscription = subscription()
		}, false},
	} {
		g := New("g", benchConfig())
		if err := g.Replay(Record{newClassicGroup(g).key(), classicValue(3, c.edit)}); err != nil {
			t.Fatal(err)
		}
		if got := g.HasDropped("old"); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestDroppedTopicWithPatterns(t *testing.T) {
	g, topics := New("g", benchConfig()), &fakeTopics{}
	topics.set("new", 1)
	beat(t, g, scriptStart, "a", "new.*", topics)
	if !g.HasDropped("old") || g.HasDropped("new") {
		t.Error("the pattern does not decide which topics are dropped")
	}
	// The resolved topics lack this one, as they do if the member may not describe it.
	beat(t, g, scriptStart, "b", "ol.*", topics)
	if g.Subscribed("old") || g.HasDropped("old") {
		t.Error("a topic is dropped although the pattern of a member matches it")
	}
}

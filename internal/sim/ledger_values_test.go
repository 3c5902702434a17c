package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ledgerValue is anything that a request overwrites: an offset, a setting, an ACL, a schema, the existence of a topic.
// "" means that it is absent, as it is at first.
type ledgerValue struct {
	name  string       // unique, and fit for a message
	kind  string       // "topic", "offset", "setting", "acl", "quota" or "schema"
	topic *ledgerTopic // whose deletion removes the value, or nil
	home  simRoute     // the broker that stores it
	site  *simCluster  // if set, no other cluster has the value
	group string       // of an offset
	place ledgerPlace  // of an offset
	// read asks the client's cluster. It must retry, and return "" only if the value surely is absent.
	read func(*ledgerClient) (string, error)

	writes []ledgerWrite // in the order of sending; guarded by ledger.mu
}

type ledgerWrite struct {
	value string
	*ledgerChange
	// entered is when a client was about to send the write. Its transaction may have started long before.
	entered time.Time
}

// value returns the ledger's value with the name of v, and adds v if there is none.
func (l *ledger) value(v ledgerValue) *ledgerValue {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, known := range l.values {
		if known.name == v.name {
			return known
		}
	}
	l.values = append(l.values, &v)
	return &v
}

// set enters a write of a change that is about to be sent.
func (l *ledger) set(v *ledgerValue, value string, change *ledgerChange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v.writes = append(v.writes, ledgerWrite{value: value, ledgerChange: change, entered: l.now()})
}

// possible returns what the value can be in a cluster that has all changes that were acknowledged by the given time.
func (v *ledgerValue) possible(asOf time.Time) (all []string) {
	var held *ledgerChange
	for _, w := range slices.Backward(v.writes) {
		switch {
		case !w.mayTakeEffect():
		case held == nil:
			all = append(all, w.value)
			if w.heldAt(asOf) {
				held = w.ledgerChange
			}
		case w.ended.IsZero() || w.ended.After(held.sent): // It may have overtaken the later request.
			all = append(all, w.value)
		}
	}
	if held == nil {
		all = append(all, "")
	}
	return all
}

func (l *ledger) possible(v *ledgerValue) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return v.possible(l.now())
}

func (l *ledger) mayBe(v *ledgerValue, value string) bool {
	return slices.Contains(l.possible(v), value)
}

// judge returns the rule that a cluster breaks if it has got, although it has all changes up to asOf.
func (v *ledgerValue) judge(got string, asOf time.Time) error {
	possible := v.possible(asOf)
	if slices.Contains(possible, got) {
		return nil
	}
	rule := ruleVanishes
	for _, w := range v.writes {
		switch {
		case w.value != got:
		case w.fate == fateRefused:
			rule = ruleRefusal
		case w.fate == fateAborted, possible[0] == "":
			rule = ruleReturns
		default:
			rule = ruleVanishes
		}
	}
	return rule.broken("%s is %q, want one of %q", v.name, got, possible)
}

// auditValue compares a value of the primary with the ledger. If no client changes it meanwhile, and no request for it
// is on its way, the caller sets atRest. The result then holds until the next write.
func (l *ledger) auditValue(k *ledgerClient, v *ledgerValue, atRest bool) (string, error) {
	began := l.now()
	got, err := v.read(k)
	if err != nil {
		return "", fmt.Errorf("failed to read %s: %w", v.name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := v.judge(got, began); err != nil {
		return got, err
	}
	if atRest {
		v.observe(got, l.now())
	}
	return got, nil
}

// observe adds a write for what an audit has found. The writes of open transactions are still to come.
func (v *ledgerValue) observe(got string, now time.Time) {
	if slices.Equal(v.possible(now), []string{got}) {
		return
	}
	var ended, open []ledgerWrite
	for _, w := range v.writes {
		switch {
		case w.fate == fateOpen:
			open = append(open, w)
		case w.ended.IsZero(): // Other values of the same change have yet to be audited.
			known := *w.ledgerChange
			known.ended = now
			ended = append(ended, ledgerWrite{value: w.value, ledgerChange: &known})
		default:
			ended = append(ended, w)
		}
	}
	observed := ledgerWrite{value: got, ledgerChange: &ledgerChange{to: v.home, fate: fateCommitted, sent: now, ended: now}}
	v.writes = slices.Concat(ended, []ledgerWrite{observed}, open)
}

// allValues returns the values that belong to no particular cluster, in the order of their first use.
func (l *ledger) allValues() []*ledgerValue {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.values), func(v *ledgerValue) bool { return v.site != nil })
}

// auditValueOfCopy compares a value of another cluster with what the primary had acknowledged by asOf.
func (l *ledger) auditValueOfCopy(k *ledgerClient, v *ledgerValue, asOf time.Time) error {
	got, err := v.read(k)
	if err != nil {
		return fmt.Errorf("failed to read %s: %w", v.name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return v.judge(got, asOf)
}

const topicExists = "exists"

func (l *ledger) existenceOf(t *ledgerTopic) *ledgerValue {
	v := l.value(ledgerValue{
		name: "the topic " + t.name, kind: "topic", topic: t, home: toController(),
		read: func(k *ledgerClient) (string, error) {
			count, err := k.partitionsOf(t)
			if count == 0 {
				return "", err
			}
			return topicExists, err
		},
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	t.existence = v
	return v
}

// exists reports whether the topic surely exists.
func (l *ledger) exists(t *ledgerTopic) bool {
	return !slices.Contains(l.possible(l.existenceOf(t)), "")
}

// partitionsOf asks the controller for the number of partitions, which is 0 if the topic does not exist.
func (k *ledgerClient) partitionsOf(t *ledgerTopic) (count int32, err error) {
	err = k.retry(func() error {
		resp, err := k.try(toController(), metadataRequest(t.name))
		if resp == nil { // The errors of partitions do not matter.
			return err
		}
		found := resp.(*kmsg.MetadataResponse).Topics[0]
		count = int32(len(found.Partitions))
		if count > 0 || found.ErrorCode == kerr.UnknownTopicOrPartition.Code {
			return nil
		}
		return err
	})
	return count, err
}

// offsetOf returns the committed offset of a group. A write is the offset in decimal digits.
func (l *ledger) offsetOf(group string, p ledgerPlace) *ledgerValue {
	name := fmt.Sprintf("the offset of group %s in %v", group, p)
	return l.value(ledgerValue{
		name: name, kind: "offset", topic: p.topic, home: toGroup(group), group: group, place: p,
		read: func(k *ledgerClient) (string, error) {
			// The producer of an open transaction has completed the one before it.
			stable := !l.hasOpenWrite(l.value(ledgerValue{name: name}))
			offset, err := k.fetchOffset(group, p, stable)
			if offset < 0 {
				return "", err
			}
			return fmt.Sprint(offset), err
		},
	})
}

func (l *ledger) hasOpenWrite(v *ledgerValue) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(v.writes, func(w ledgerWrite) bool { return w.fate == fateOpen })
}

// fetchOffset returns -1 if the group has none. With stable, it waits until no transaction is about to change it.
func (k *ledgerClient) fetchOffset(group string, p ledgerPlace, stable bool) (int64, error) {
	resp, err := k.request(toGroup(group), &kmsg.OffsetFetchRequest{
		Version: 7, Group: group, RequireStable: stable,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: p.topic.name, Partitions: []int32{p.index}}},
	})
	if errors.Is(err, kerr.GroupIDNotFound) {
		return -1, nil
	}
	if err != nil {
		return -1, err
	}
	return resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset, nil
}

package ledger

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/sim/world"
)

// Value is anything that a request overwrites: an offset, a setting, an ACL, a schema, the existence of a topic.
// "" means that it is absent, as it is at first.
type Value struct {
	Name  string         // unique, and fit for a message
	Kind  string         // "topic", "offset", "setting", "acl", "quota" or "schema"
	Topic *Topic         // whose deletion removes the value, or nil
	Home  world.Route    // the broker that stores it
	Site  *world.Cluster // if set, no other cluster has the value
	Group string         // of an offset
	Place Place          // of an offset
	// Read asks the client's cluster. It must retry, and return "" only if the value surely is absent.
	Read func(*Client) (string, error)

	Writes []Write // in the order of sending; guarded by Ledger.Mu
	expiry offsetExpiry
	// atStart has the offsets that the start of the log had reached when they were read. Guarded by Ledger.Mu.
	atStart map[string]bool
}

// Write is a request to change a value.
type Write struct {
	Value string
	*Change
	// entered is when a client was about to send the write. Its transaction may have started long before.
	entered   time.Time
	metadata  string  // of an offset; see Annotate
	observed  bool    // an audit has found the value, and no client has sent this write
	allowedBy *Excuse // set if the write stands for the loss of another

	followsStart bool // see FollowLogStarts
}

// Value returns the ledger's value with the name of v, and adds v if there is none.
func (l *Ledger) Value(v Value) *Value {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	for _, known := range l.values {
		if known.Name == v.Name {
			return known
		}
	}
	l.values = append(l.values, &v)
	return &v
}

// Set enters a write of a change that is about to be sent.
func (l *Ledger) Set(v *Value, value string, change *Change) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	v.Writes = append(v.Writes, Write{Value: value, Change: change, entered: l.Now()})
}

// possible returns what the value can be in a cluster that has all changes that were acknowledged by the given time.
func (v *Value) possible(asOf time.Time) (all []string) {
	for _, w := range v.possibleWrites(asOf) {
		all = append(all, w.Value)
	}
	return all
}

// possibleWrites returns the writes of those values. The zero Write stands for the initial absence.
func (v *Value) possibleWrites(asOf time.Time) (all []Write) {
	var held *Change // the latest write that is binding at that time
	for _, w := range slices.Backward(v.Writes) {
		if !w.MayTakeEffect() {
			continue
		}
		switch {
		case held == nil:
			all = append(all, w)
			if w.heldAt(asOf) {
				held = w.Change
			}
		case w.ended.IsZero() || w.ended.After(held.Sent): // It may have overtaken the later request.
			all = append(all, w)
		}
	}
	if held == nil {
		all = append(all, Write{})
	}
	return all
}

// Possible returns all that the value can be on the primary now.
func (l *Ledger) Possible(v *Value) []string {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return v.possible(l.Now())
}

// MayBe reports whether value is among the possible ones.
func (l *Ledger) MayBe(v *Value, value string) bool {
	return slices.Contains(l.Possible(v), value)
}

// Judge returns the rule that a cluster breaks if it has got, although it has all changes up to asOf.
func (v *Value) Judge(got string, asOf time.Time) error {
	possible := v.possible(asOf)
	if slices.Contains(possible, got) {
		v.excuseFor(got).Use()
		return nil
	}
	if v.atStart[got] && v.mayFollowTo(got, asOf) {
		return nil
	}
	if v.expiryExplains(got, asOf) {
		idleOffsetExpires.Use()
		return nil
	}
	return v.ruleBrokenBy(got, possible).Broken("%s is %q, want one of %q", v.Name, got, possible)
}

// ruleBrokenBy selects the rule for an impossible result by the last write of that result.
func (v *Value) ruleBrokenBy(got string, possible []string) Rule {
	rule := RuleVanishes
	for _, w := range v.Writes {
		if w.Value != got {
			continue
		}
		switch {
		case w.Fate == FateRefused:
			rule = RuleRefusal
		case w.Fate == FateAborted, possible[0] == "":
			rule = RuleReturns
		default:
			rule = RuleVanishes
		}
	}
	return rule
}

// excuseFor returns the excuse without which the value could not be got, or nil if it needs none.
func (v *Value) excuseFor(got string) *Excuse {
	for _, w := range slices.Backward(v.Writes) {
		if w.MayTakeEffect() && w.Value == got {
			return w.allowedBy
		}
		if w.Fate == FateCommitted {
			return w.excuse
		}
	}
	return nil
}

// AuditValue compares a value of the primary with the ledger. If no client changes it meanwhile, and no request for it
// is on its way, the caller sets atRest. The result then holds until the next write.
func (l *Ledger) AuditValue(k *Client, v *Value, atRest bool) (string, error) {
	began := l.Now()
	got, err := v.Read(k)
	if err != nil {
		return "", fmt.Errorf("failed to read %s: %w", v.Name, err)
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if err := v.Judge(got, began); err != nil {
		return got, wrongValue{error: err, value: v, got: got, began: began, ended: l.Now()}
	}
	if atRest {
		v.observe(got, l.Now())
	}
	return got, nil
}

// wrongValue is a violation with the read that has shown it.
type wrongValue struct {
	error
	value        *Value
	got          string
	began, ended time.Time
}

func (e wrongValue) Unwrap() error { return e.error }

// JudgeAgain returns err, or nil if it is a wrong value that a loss explains which was reported after the read.
func (l *Ledger) JudgeAgain(err error) error {
	read, is := errors.AsType[wrongValue](err)
	if !is {
		return err
	}
	then := l.RequestedUntil(read.value, read.ended)
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return then.Judge(read.got, read.began)
}

// observe adds a write for what an audit has found. The writes of open transactions are still to come.
func (v *Value) observe(got string, now time.Time) {
	if slices.Equal(v.possible(now), []string{got}) {
		return
	}
	var ended, open []Write
	for _, w := range v.Writes {
		switch {
		case w.Fate == FateOpen:
			open = append(open, w)
		case w.ended.IsZero(): // Other values of the same change have yet to be audited.
			known := *w.Change
			known.ended = now
			w.Change = &known
			ended = append(ended, w)
		default:
			ended = append(ended, w)
		}
	}
	observed := Write{Value: got, Change: &Change{To: v.Home, Fate: FateCommitted, Sent: now, ended: now}}
	observed.observed = true
	observed.followsStart = v.mayFollowTo(got, now)
	v.Writes = slices.Concat(ended, []Write{observed}, open)
}

// AllValues returns the values that belong to no particular cluster, in the order of their first use.
func (l *Ledger) AllValues() []*Value {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.values), func(v *Value) bool { return v.Site != nil })
}

// AuditValueOfCopy compares a value of another cluster with what the primary had acknowledged by asOf.
func (l *Ledger) AuditValueOfCopy(k *Client, v *Value, asOf time.Time) error {
	got, err := v.Read(k)
	if err != nil {
		return fmt.Errorf("failed to read %s: %w", v.Name, err)
	}
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return v.Judge(got, asOf)
}

const topicExists = "exists"

func (l *Ledger) existenceOf(t *Topic) *Value {
	v := l.Value(Value{
		Name:  "the topic " + t.Name,
		Kind:  "topic",
		Topic: t,
		Home:  world.ToController(),
		Read: func(k *Client) (string, error) {
			count, err := k.PartitionsOf(t)
			if count == 0 {
				return "", err
			}
			return topicExists, err
		},
	})
	l.Mu.Lock()
	defer l.Mu.Unlock()
	t.existence = v
	return v
}

// Exists reports whether the topic surely exists.
func (l *Ledger) Exists(t *Topic) bool {
	return !slices.Contains(l.Possible(l.existenceOf(t)), "")
}

// PartitionsOf asks the controller for the number of partitions, which is 0 if the topic does not exist.
func (k *Client) PartitionsOf(t *Topic) (count int32, err error) {
	err = k.Retry(func() error {
		resp, err := k.Try(world.ToController(), world.MetadataRequest(t.Name))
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

// OffsetOf returns the committed offset of a group. A write is the offset in decimal digits.
func (l *Ledger) OffsetOf(group string, p Place) *Value {
	name := offsetName(group, p)
	return l.Value(Value{
		Name:    name,
		Kind:    "offset",
		Topic:   p.Topic,
		Home:    world.ToGroup(group),
		Group:   group,
		Place:   p,
		expiry:  offsetExpiry{retention: l.OffsetRetention},
		atStart: map[string]bool{},
		Read: func(k *Client) (string, error) {
			// The producer of an open transaction has completed the one before it.
			v := l.Value(Value{Name: name})
			offset, metadata, err := k.fetchCommit(group, p, !k.OfBackup && !l.HasOpenWrite(v))
			if offset < 0 {
				return "", err
			}
			if err := k.noteLogStart(v, offset, metadata); err != nil {
				return "", err
			}
			if err := k.checkMetadata(v, offset, metadata); err != nil {
				return "", err
			}
			return fmt.Sprint(offset), nil
		},
	})
}

// HasOpenWrite reports whether an open transaction has written the value.
func (l *Ledger) HasOpenWrite(v *Value) bool {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return slices.ContainsFunc(v.Writes, func(w Write) bool { return w.Fate == FateOpen })
}

// FetchOffset returns -1 if the group has none. With stable, it waits until no transaction is about to change it.
func (k *Client) FetchOffset(group string, p Place, stable bool) (int64, error) {
	offset, _, err := k.fetchCommit(group, p, stable)
	return offset, err
}

func (k *Client) fetchCommit(group string, p Place, stable bool) (offset int64, metadata string, err error) {
	resp, err := k.Request(world.ToGroup(group), &kmsg.OffsetFetchRequest{
		Version:       7,
		Group:         group,
		RequireStable: stable,
		Topics:        []kmsg.OffsetFetchRequestTopic{{Topic: p.Topic.Name, Partitions: []int32{p.Index}}},
	})
	if errors.Is(err, kerr.GroupIDNotFound) {
		return -1, "", nil
	}
	if err != nil {
		return -1, "", err
	}
	found := resp.(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
	if found.Metadata != nil {
		metadata = *found.Metadata
	}
	return found.Offset, metadata, nil
}

// SetKnown enters what a value is now.
func (l *Ledger) SetKnown(v *Value, value string) {
	change := l.Send(v.Home)
	l.Set(v, value, change)
	l.Decide(change, FateCommitted)
}

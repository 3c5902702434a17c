package lag

import (
	"slices"
	"time"

	"ottla/internal/coordination/coordinator"
	"ottla/internal/coordination/share"
)

const (
	// pendingWeightMax is the weight of the deletions from which a census starts without its pause. It also limits
	// those that wait to be received, or to be sent to one home.
	pendingWeightMax = 30_000
	// sharesMax limits the share groups that a Deletion lists.
	sharesMax = 1000
)

// Deletion reports that retention has deleted the offsets [From, To) of a partition. Brokers exchange it as JSON.
type Deletion struct {
	Topic     string   `json:"topic"`
	TopicID   [16]byte `json:"topic_id"`
	Partition int32    `json:"partition"`
	From      int64    `json:"from"`
	To        int64    `json:"to"`
	// Shares lists the share groups that had not finished these offsets. They are counted before the deletion, because
	// the next fetch moves a group's start offset past it.
	Shares []ShareLoss `json:"shares,omitempty"`
}

// ShareLoss is the number of offsets that a share group has lost.
type ShareLoss struct {
	Group   []byte `json:"group"`
	Records int64  `json:"records"`
}

// AddShare adds the loss of a share group, if it has any. It returns the number of lost offsets that d has no space
// for, which the caller must count.
func (d *Deletion) AddShare(group []byte, s *share.State) (unlisted int64) {
	lost := s.Lag(d.From, d.To)
	if s.Start() == share.Unresolved || lost == 0 {
		return 0 // The group has not started to read the partition, or has finished the deleted records.
	}
	if len(d.Shares) == sharesMax || len(group) > nameBytesMax {
		return lost
	}
	d.Shares = append(d.Shares, ShareLoss{slices.Clone(group), lost})
	return 0
}

// unread returns the number of deleted offsets from a position on.
func (d *Deletion) unread(position int64) int64 {
	if position < 0 {
		return 0
	}
	return max(d.To-max(position, d.From), 0)
}

// weight measures the memory of a deletion.
func (d *Deletion) weight() int { return 1 + len(d.Shares) }

// pendingDeletion is a deletion that the census has yet to compare with all groups.
type pendingDeletion struct {
	*Deletion
	counted map[string]bool // the watched groups that it was compared with on arrival
}

// pendingDeletions holds deletions by topic and partition.
type pendingDeletions struct {
	byTopic map[string]map[int32][]*pendingDeletion
	weight  int
}

func (p *pendingDeletions) add(d *pendingDeletion) {
	if p.byTopic == nil {
		p.byTopic = map[string]map[int32][]*pendingDeletion{}
	}
	if p.byTopic[d.Topic] == nil {
		p.byTopic[d.Topic] = map[int32][]*pendingDeletion{}
	}
	p.byTopic[d.Topic][d.Partition] = append(p.byTopic[d.Topic][d.Partition], d)
	p.weight += d.weight()
}

// Deleted accepts deletions, which must not be modified afterwards. It does not block, and drops them if too many wait.
func (t *Tracker) Deleted(deletions []*Deletion) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range deletions {
		if d != nil && t.inboxWeight < pendingWeightMax {
			t.inbox = append(t.inbox, d)
			t.inboxWeight += d.weight()
		}
	}
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// receive takes the new deletions. It immediately counts the losses of the watched groups, because their members are
// about to skip ahead.
func (t *Tracker) receive(now time.Time) {
	t.mu.Lock()
	deletions := t.inbox
	t.inbox = nil
	t.inboxWeight = 0
	t.mu.Unlock()
	if len(deletions) == 0 {
		return
	}
	byTopic := map[string][]*pendingDeletion{}
	for _, d := range deletions {
		pending := &pendingDeletion{Deletion: d}
		t.pending.add(pending)
		byTopic[d.Topic] = append(byTopic[d.Topic], pending)
		// The losses of share groups are already computed. Only a group's own coordinator counts them.
		for _, s := range d.Shares {
			if t.opts.Groups.Coordinates(string(s.Group)) {
				t.count(now.UnixMilli(), lossKey{string(s.Group), d.TopicID}, s.Records)
			}
		}
	}
	for name, g := range t.watched {
		if g.wasBehind(byTopic) {
			t.countWatched(now.UnixMilli(), name, byTopic)
		}
	}
}

// wasBehind reports whether the group had not read some deleted offset at its last measurement.
func (g *groupState) wasBehind(byTopic map[string][]*pendingDeletion) bool {
	for name, topic := range g.topics {
		for _, d := range byTopic[name] {
			index := int(d.Partition)
			if index >= 0 && index < len(topic.partitions) && d.unread(topic.partitions[index].position) > 0 {
				return true
			}
		}
	}
	return false
}

func (t *Tracker) countWatched(now int64, name string, byTopic map[string][]*pendingDeletion) {
	positions, err := t.opts.Groups.Positions(name, groupPartitionsMax)
	if err != nil { // The census counts the group.
		return
	}
	for _, topic := range positions.Topics {
		for _, d := range byTopic[topic.Name] {
			if d.TopicID != topic.ID || d.Partition < 0 || int(d.Partition) >= len(topic.Partitions) {
				continue
			}
			position := topic.Partitions[d.Partition].Offset
			if d.unread(position) == 0 {
				continue
			}
			if d.counted == nil {
				d.counted = map[string]bool{}
			}
			d.counted[name] = true
			t.pending.weight++
			t.countPosition(now, name, d.Deletion, position)
		}
	}
}

// countStored compares an offset of the census with the pending deletions.
func (t *Tracker) countStored(now int64, name string, o *coordinator.StoredOffset) {
	for _, d := range t.pending.byTopic[string(o.Topic)][o.Partition] {
		if o.IsOf(d.TopicID) && !d.counted[name] {
			t.countPosition(now, name, d.Deletion, o.Offset)
		}
	}
}

// countPosition counts the loss of a group with committed offsets. It also logs where the loss starts, because the
// group's next commit overwrites the only evidence. Deletions that extend the same loss are not logged.
func (t *Tracker) countPosition(now int64, name string, d *Deletion, position int64) {
	key := lossKey{name, d.TopicID}
	lost := d.unread(position)
	if lost == 0 {
		return
	}
	t.count(now, key, lost)
	isFirst := t.losses.addPartition(key, d.Partition)
	if isFirst || position >= d.From {
		t.opts.Logger.Warn("retention has deleted records that a group had not read; its consumers may also skip those that remain",
			"topic", d.Topic, "partition", d.Partition, "first_lost", position, "log_start", d.To, "group", name)
	}
}

func (t *Tracker) count(now int64, key lossKey, records int64) {
	if records <= 0 {
		return
	}
	t.opts.Metrics.Lost.Add(float64(records))
	isWatched := t.watched[key.group] != nil
	if isWatched {
		t.counters[key] += records
	}
	t.losses.add(now, key, records, isWatched)
}

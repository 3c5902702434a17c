package query

import (
	"strconv"
	"strings"

	"ottla/internal/base/phrase"
)

// Skip describes the records that remain in the partitions where a group has lost others. A consumer whose position
// was deleted resumes at its auto.offset.reset, so with "latest" it skips those too. The broker cannot tell that from
// reading them.
type Skip struct {
	// Passed is the number of these offsets that are before the group's position. It may have skipped them. With 0,
	// the skip is yet to come.
	Passed int64
	// Reset has the arguments of ottla that move the group to the start of these partitions, quoted for a shell. The
	// group's name must follow them.
	Reset string
}

// Skip returns nil if the group cannot have skipped a record that remains, and is not about to. A share group always
// continues with the oldest record.
func (d *GroupDetail) Skip() *Skip {
	if d.IsShare() {
		return nil
	}
	var s Skip
	var topics []string
	partitions := map[string][]string{}
	for _, p := range d.Positions {
		hasPassed := d.hasLost(p.TopicPartition) && p.Start != Unknown && p.Committed > p.Start
		if !hasPassed && p.Gone() == 0 {
			continue
		}
		if hasPassed {
			s.Passed = add(s.Passed, p.Committed-p.Start)
		}
		if partitions[p.Topic] == nil {
			topics = append(topics, p.Topic)
		}
		partitions[p.Topic] = append(partitions[p.Topic], strconv.Itoa(int(p.Partition)))
	}
	if len(topics) == 0 {
		return nil
	}
	s.Reset = "group reset-offsets"
	for _, topic := range topics {
		s.Reset += " --topic " + phrase.ShellWord(topic+":"+strings.Join(partitions[topic], ","))
	}
	s.Reset += " --to-earliest --execute"
	return &s
}

// Advice returns the sentences that introduce the reset.
func (s *Skip) Advice() string {
	if s.Passed == 0 {
		return "A consumer that resumes with auto.offset.reset=latest also skips the records that remain. To read them, stop the members and run:"
	}
	return "The group may have skipped more: a consumer with auto.offset.reset=latest resumes at the end. Up to " +
		phrase.Exact(float64(s.Passed)) + " of the records that it has passed are still in the log. Unless it has read them, stop the members and run this, which repeats all of them:"
}

// hasLost reports whether the broker remembers that retention has deleted unread records of a partition.
func (d *GroupDetail) hasLost(at TopicPartition) bool {
	t := d.Backlog.Topic(at.Topic)
	return t != nil && at.Partition >= 0 && int(at.Partition) < len(t.Partitions) && t.Partitions[at.Partition].HasLost
}

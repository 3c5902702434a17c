package history

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

// offsetsFile is a file for `group reset-offsets --from-file`.
type offsetsFile struct {
	group string
	lines []offsetLine
}

type offsetLine struct {
	place  ledger.Place
	offset int64 // -1 stands for "none"
}

func init() {
	addFeature(historyFeature{
		name:  "resets",
		share: 0.5,
		needs: []string{"groups"},
		steps: []historyStep{
			{name: "reset a group", kind: byOperator, weight: 2, do: (*simHistory).resetGroup},
			{name: "delete a group", kind: byMistake, weight: 2, do: (*simHistory).deleteGroup},
			{name: "undo", kind: byOperator, weight: 1, do: (*simHistory).undoReset},
		},
	})
}

func (h *simHistory) isQueue(group string) bool {
	return h.queue.jobs != nil && h.queue.jobs.Group == group
}

// anyGroup returns a group for a reset or a deletion. The workers of a queue mostly run until just before that.
func (h *simHistory) anyGroup(rng *rand.Rand) string {
	if h.queue.jobs != nil && rng.IntN(4) > 0 {
		for range rng.IntN(4) {
			h.workOnJobs(rng)
		}
		if rng.IntN(2) == 0 {
			h.stopWorkers()
		}
		return h.queue.jobs.Group
	}
	return oneOf(rng, consumerGroups...)
}

func (h *simHistory) resetArgs(group string, more ...string) []string {
	args := []string{"group", "reset-offsets", group}
	if h.isQueue(group) {
		args = append(args, "--share")
	}
	return append(args, more...)
}

// parseOffsets reads the lines TOPIC,PARTITION,OFFSET of a text, and ignores others.
func (h *simHistory) parseOffsets(group, text string) *offsetsFile {
	file := &offsetsFile{group: group}
	for _, line := range strings.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == ';' }) {
		fields := strings.Split(line, ",")
		if len(fields) != 3 || h.topicNamed(fields[0]) == nil {
			continue
		}
		index, _ := strconv.ParseInt(fields[1], 10, 32)
		offset, err := strconv.ParseInt(fields[2], 10, 64)
		if err != nil {
			offset = -1
		}
		file.lines = append(file.lines, offsetLine{
			ledger.Place{Topic: h.topicNamed(fields[0]), Index: int32(index)}, offset,
		})
	}
	return file
}

// value returns the offset as the ledger has it.
func (x offsetLine) value() string {
	if x.offset < 0 {
		return ""
	}
	return strconv.FormatInt(x.offset, 10)
}

func (f *offsetsFile) String() string {
	var lines []string
	for _, x := range f.lines {
		offset := x.value()
		if offset == "" {
			offset = "none"
		}
		lines = append(lines, fmt.Sprintf("%s,%d,%s", x.place.Topic.Name, x.place.Index, offset))
	}
	return strings.Join(lines, " ")
}

// resetGroup exports the new offsets first, so that they are known even if the outcome is not.
func (h *simHistory) resetGroup(rng *rand.Rand) bool {
	group := h.anyGroup(rng)
	p, found := h.anyPlace(rng)
	if h.isQueue(group) {
		p.Topic = h.queue.jobs.Topic
	}
	if !found || !h.Exists(p.Topic) {
		return false
	}
	scope := oneOf(rng, "--topic="+p.Topic.Name, "--topic="+p.Topic.Name, "--topic="+p.Topic.Name+":0", "--all-topics")
	r := h.ottla(h.resetArgs(group, scope, anyResetTarget(rng), "--export")...)
	return r.code == 0 && h.applyOffsets(h.parseOffsets(group, r.stdout))
}

func anyResetTarget(rng *rand.Rand) string {
	recently := time.Now().Add(-world.UpTo(rng, time.Minute)).UTC().Format(time.RFC3339)
	return oneOf(rng, "--to-earliest", "--to-earliest", "--to-earliest", "--to-latest", "--to-current",
		fmt.Sprint("--to-offset=", rng.IntN(12)), fmt.Sprint("--shift-by=", rng.IntN(12)-8),
		"--by-duration=20s", "--to-datetime="+recently)
}

func (h *simHistory) undoReset(*rand.Rand) bool {
	file := h.queue.undo
	if file == nil {
		return false
	}
	h.say("the operator wants the former offsets of group %s back", file.group)
	return h.applyOffsets(file)
}

// applyOffsets resets a group from a file. Each partition has its own result.
func (h *simHistory) applyOffsets(file *offsetsFile) bool {
	path := filepath.Join(h.t.TempDir(), "offsets.csv")
	h.Report("save the offsets", os.WriteFile(path, []byte(strings.ReplaceAll(file.String(), " ", "\n")), 0o600))
	// An offset that is out of range is replaced, so the operator previews the file.
	preview := h.execute(simCommand{args: h.resetArgs(file.group, "--from-file", path, "--export")})
	planned := h.parseOffsets(file.group, preview.stdout)
	if preview.code != 0 || len(planned.lines) == 0 {
		return false
	}
	var changes []*ledger.Change
	for range planned.lines {
		changes = append(changes, h.Send(world.ToGroup(file.group)))
	}
	r := h.execute(simCommand{args: h.resetArgs(file.group, "--from-file", path, "--execute", "-o", "json")})
	h.say("the operator resets group %s to %v, with the exit code %d %.300s",
		file.group, planned, r.code, strings.Join(strings.Fields(r.stderr), " "))
	var done struct {
		Former  string
		Offsets []struct {
			Topic, Error string
			Partition    int32
			To           int64
		}
	}
	err := r.decode(&done)
	if r.code == 0 {
		h.Report("reset", err)
	}
	h.offerUndo(h.parseOffsets(file.group, done.Former+"\n"+r.stderr))
	for i, x := range planned.lines {
		fate := r.fate()
		for _, o := range done.Offsets {
			if o.Topic == x.place.Topic.Name && o.Partition == x.place.Index {
				x.offset = o.To
				if o.Error == "" {
					fate = ledger.FateCommitted
				}
			}
		}
		if h.isQueue(file.group) {
			h.queue.jobs.Move(x.place.Index, x.offset, changes[i])
		} else {
			h.Set(h.OffsetOf(file.group, x.place), x.value(), changes[i])
		}
		h.Decide(changes[i], fate)
	}
	return true
}

// offerUndo checks the former offsets that Ottla has reported, before the ledger has the change that replaced them.
func (h *simHistory) offerUndo(former *offsetsFile) {
	if len(former.lines) == 0 {
		return
	}
	h.queue.undo = former
	for _, x := range former.lines {
		if h.isQueue(former.group) {
			h.Report("the former start offset", h.queue.jobs.CheckPassed(x.place.Index, x.offset))
			continue
		}
		v := h.OffsetOf(former.group, x.place)
		if !h.MayBe(v, x.value()) { // It may have followed the start of the log since the last audit.
			k := h.Client()
			k.NoteReportedOffset(v, x.offset)
			k.Close()
		}
		if !h.mayHaveOffset(v, x.value()) {
			h.Report("undo", ledger.RuleClaim.Broken("%s is said to have been %q, want one of %q", v.Name, x.value(),
				h.Possible(v)))
		}
	}
}

// mayHaveOffset is like MayBe, and also allows that the offset has expired since the last audit.
func (h *simHistory) mayHaveOffset(v *ledger.Value, offset string) bool {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return v.Judge(offset, h.Now()) == nil
}

// deleteGroup finds the former offsets in the audit trail, as docs/operate/mistakes.md says.
func (h *simHistory) deleteGroup(rng *rand.Rand) bool {
	group := h.anyGroup(rng)
	event := fmt.Sprintf("resource=\"group %s\" audit=offsets.before-deletion", group)
	earlier := len(h.C.Logged(event))
	change := h.Send(world.ToGroup(group))
	r := h.ottla(append([]string{"group", "delete", group}, sometimes(rng, "--if-exists")...)...)
	former := h.parseOffsets(group, "")
	if lines := h.C.Logged(event)[earlier:]; len(lines) > 0 {
		_, text, _ := strings.Cut(lines[0], " offsets=")
		text, _, _ = strings.Cut(text, " ")
		former = h.parseOffsets(group, text)
	}
	h.offerUndo(former)
	if h.isQueue(group) {
		h.queue.jobs.Move(ledger.AllPartitions, ledger.StartAnew, change)
	}
	for _, v := range h.AllValues() {
		if v.Kind != "offset" || v.Home != world.ToGroup(group) {
			continue
		}
		logged := slices.ContainsFunc(former.lines, func(x offsetLine) bool { return h.OffsetOf(group, x.place) == v })
		if r.code == 0 && !h.faulty && !logged && !h.mayHaveOffset(v, "") {
			h.Report("delete a group", ledger.RuleVanishes.Broken("the audit trail lacks %s", v.Name))
		}
		h.Set(v, "", change)
	}
	if !strings.Contains(r.output(), "an earlier attempt may have deleted it") {
		h.Decide(change, r.fate())
	}
	return true
}

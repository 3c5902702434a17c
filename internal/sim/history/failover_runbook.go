package history

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/volume"
	"ottla/internal/node/clustertool"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/partition"
)

// This file follows docs/runbooks/database.md, volume-unserved.md and docs/cluster/repair.md after a failover.

const (
	// lossMax is the most that the manual lets a volume lose.
	lossMax = time.Minute
	// shortlyBefore bounds these words of move-log, which gives no figure. An excuse without an end would hide faults.
	shortlyBefore = 5 * time.Second

	volumesDiffer  = "the volumes differ"
	mayLackCommits = "the copy may lack the newest commits"
)

var (
	possibleLoss  = regexp.MustCompile(`the volume's owner is gone; (nothing is lost if|its last ack).* volume=(\d+)`)
	certainLoss   = regexp.MustCompile(`a volume has continued without commits.*volume (\d+) of log`)
	forkedCatalog = regexp.MustCompile(`the volumes' catalogs differ|has exited: .*catalog: corrupt`)
	forkedCopy    = regexp.MustCompile(`has exited: this broker's copy of the catalog contradicts.*`)
	acceptedLoss  = regexp.MustCompile(`volume (\d+): .*(?:shortly before (.*) UTC on|last minute) may be lost`)
)

// volumePlaces tells which partitions the volumes had at one moment, as `cluster dump catalog.log` would.
type volumePlaces struct {
	topics map[string][]catalog.PartitionView
	moduli map[uint32]uint32 // by volume
}

func (h *simHistory) placesOf(c *world.Cluster) volumePlaces {
	ctx := h.t.Context()
	places := volumePlaces{map[string][]catalog.PartitionView{}, map[uint32]uint32{}}
	for number, count := uint32(0), uint32(1); number < count; number++ {
		last, err := volume.LastOf(ctx, c.Store, number)
		h.Report("read the store", err)
		places.moduli[number] = last.Modulus
		count = max(count, last.Modulus)
	}
	// Without rows, the catalog may lack the newest topics. Any volume then counts as theirs.
	last, _ := volume.LastOf(ctx, c.Store, 0)
	o := volume.Options{
		Store:        c.Store,
		Position:     last.Position,
		Tail:         &volume.Tail{},
		Local:        disk.NewUnsynced(disk.NewMem()),
		Dir:          "/temp",
		FreeBytesMin: -1,
	}
	if now, tail, err := volume.ReadTail(ctx, c.Store, c.O.Database.Clone(), 0); err == nil {
		o.Position = now.Position
		o.Tail = tail
	}
	fsys, end, err := volume.Inspect(ctx, o)
	if err != nil {
		return places
	}
	defer func() { _ = end() }() // It has only read.
	if view, err := catalog.Inspect(fsys, o.Dir); err == nil {
		for _, t := range view.Topics {
			places.topics[t.Name] = t.Partitions
		}
	}
	return places
}

var excuseUnknownVolume = ledger.NewExcuse("a reported loss covers a partition whose volume is unknown",
	"The catalog that the operator can read lacks the newest topics.")

// mayHave reports whether a volume may store what is sent along a route.
func (x volumePlaces) mayHave(number uint32, to world.Route) bool {
	partitions := x.topics[to.Name]
	index := to.Number
	switch to {
	case world.ToController():
		return number == 0
	case world.ToGroup(to.Name):
		partitions = x.topics["__consumer_offsets"]
	case world.ToTransaction(to.Name):
		partitions = x.topics["__transaction_state"]
	}
	if to.Kind == "coordinator" && len(partitions) > 0 {
		index = partition.ForName(to.Name, int32(len(partitions)))
	}
	if int(index) >= len(partitions) || x.moduli[number] == 0 {
		excuseUnknownVolume.Use()
		return true
	}
	return layout.Slot(partitions[index].Num, x.moduli[number]) == number
}

// excuseVolume enters a loss that Ottla has reported for a volume, from the given time on.
func (h *simHistory) excuseVolume(f *failover, volume string, from time.Time) {
	number, _ := strconv.ParseUint(volume, 10, 32) // The patterns match only digits.
	h.say("Ottla says that volume %d may have lost commits since %s", number, ledger.ClockTime(from))
	f.lost = true
	h.databases.lagUnchecked = true
	covers := func(to world.Route) bool { return f.places.mayHave(uint32(number), to) }
	h.Excuse(ledger.ReportedLoss{Covers: covers, From: from, To: h.Now(), Failed: f.at})
}

var excuseForkedCopy = ledger.NewExcuse("a broker exits because a failover has lost a change of the catalog",
	"A restart must cure that, and the store may have no difference: docs/runbooks/database.md#the-volume-has-continued.")

// readFailoverLog enters the losses that the brokers have logged.
func (h *simHistory) readFailoverLog() {
	f := h.databases.failover
	if f == nil || f.site != h.C {
		return
	}
	lines := f.site.Logged("")[f.logRead:]
	f.logRead += len(lines)
	text := strings.Join(lines, "")
	// The copy in a broker's memory ends with its process, and says nothing about the volumes.
	if forkedCopy.MatchString(text) {
		excuseForkedCopy.Use()
	}
	f.forked = f.forked || forkedCatalog.MatchString(forkedCopy.ReplaceAllString(text, ""))
	for _, match := range possibleLoss.FindAllStringSubmatch(text, -1) {
		f.continued = true
		// The log of the failover manager tells the operator which standby was promoted.
		if match[1] != "nothing is lost if" || f.successor != synchronousStandby {
			h.excuseVolume(f, match[2], f.at.Add(-lossMax))
		}
	}
	for _, match := range certainLoss.FindAllStringSubmatch(text, -1) {
		h.excuseVolume(f, match[1], f.at.Add(-lossMax))
	}
}

// trouble is why a volume is not served.
type trouble int

const (
	noTrouble trouble = iota
	rowsMissing
	catalogsDiffer
)

// awaitVolumes starts the brokers, and waits until they serve all volumes, or say why they do not.
func (h *simHistory) awaitVolumes(heedAlert bool) trouble {
	for start := time.Now(); !h.t.Failed(); world.Elapse(time.Second) {
		h.startBrokersThatAreDown()
		status, err := h.clusterStatus()
		served := err == nil && ownsAll(status)
		alerts, _ := h.C.Scrape().Sum("ottla_database_rows_lost")
		h.readFailoverLog()
		switch {
		case h.databases.failover.forked:
			h.say("a broker logs that the volumes' catalogs differ")
			return catalogsDiffer
		case served:
			return noTrouble
		case alerts > 0 && heedAlert:
			h.say("the alert OttlaDatabaseRowsLost fires")
			return rowsMissing
		case time.Since(start) > auditPatience:
			h.Report("after a failover",
				ledger.RuleWayOut.Broken("a volume is not served, and no runbook applies: %v", err))
		}
	}
	return noTrouble
}

func (h *simHistory) recoverFromFailover() {
	f := h.databases.failover
	if f == nil || f.site != h.C { // A switch or a restore has left that cluster behind.
		return
	}
	found := h.awaitVolumes(true)
	stopped := found != noTrouble
	if stopped && f.successor == synchronousStandby {
		h.Report("after a failover",
			ledger.RuleClaim.Broken("the synchronous standby was promoted, but a volume has stopped"))
	}
	if found == rowsMissing {
		found = h.supplyRows(f)
	}
	if found == rowsMissing {
		h.Report("after the runbook", ledger.RuleWayOut.Broken("rows are still missing"))
	}
	if found == noTrouble {
		h.discardLastRestores(f)
		// The applications do not wait for the operator. Nothing else ends a transaction whose end was lost, either.
		h.resumeAfterFailover(f)
	}
	h.readFailoverLog()
	differ := (f.lost || f.forked) && h.checkStore(f.lost)
	if f.forked && !differ {
		h.Report("cluster check",
			ledger.RuleClaim.Broken("the check finds no difference, but a volume is not served because of one"))
	}
	if differ && !h.t.Failed() {
		h.repairVolumes(f)
	}
	h.discardLastRestores(f)
	if stopped || f.successor == emptyDatabase {
		h.verifyDatabase(f.successor == emptyDatabase)
	}
	h.readFailoverLog()
}

func (h *simHistory) stopBrokers() {
	h.say("the operator stops all brokers")
	for _, id := range h.C.IDs() {
		if h.C.IsRunning(id) {
			h.C.Stop(id)
		}
	}
	h.readFailoverLog()
}

// supplyRows follows "Rows are missing".
func (h *simHistory) supplyRows(f *failover) trouble {
	mayReturn := f.returns && f.former != nil && f.successor == asynchronousStandby && !f.continued
	if mayReturn && !h.hasIdleTailOnSuccessor(f) {
		h.say("the operator lets the URL lead to the former primary again")
		h.C.O.Database.Restore(f.former.Mem)
		return h.awaitVolumes(false)
	}
	h.stopBrokers()
	urls := []string{h.serverOf(h.C.O.Database).url}
	if f.former != nil {
		urls = slices.Insert(urls, 0, f.former.url)
	}
	if f.successor == emptyDatabase {
		h.acceptLoss(f, "")
	} else if !h.saveRows(f, urls) {
		h.acceptLoss(f, urls[0])
	}
	return h.awaitVolumes(true)
}

// hasIdleTailOnSuccessor reports whether a volume without an owner has opened a tail on the promoted standby, and has
// no rows in it. A broker that starts does not close such a tail, because it looks like that of an idle owner. The
// former primary then does not fit that volume, so the operator needs the runbook's steps with both servers.
func (h *simHistory) hasIdleTailOnSuccessor(f *failover) bool {
	status, err := h.clusterStatus()
	h.Report("cluster status", err)
	ctx := h.t.Context()
	store := h.C.Store.Clone()
	return slices.ContainsFunc(status.Volumes, func(v clustertool.VolumeStatus) bool {
		_, promoted, err := volume.ReadTail(ctx, store, h.C.O.Database.Clone(), v.Number)
		if v.Owner != nil || err != nil {
			return false
		}
		_, former, err := volume.ReadTail(ctx, store, f.former.Clone(), v.Number)
		return errors.Is(err, volume.ErrRowsLost) && former != nil && former.Last == promoted.Last
	})
}

// saveRows runs move-log for each server. It reports whether the store is complete, and no repair was asked for.
func (h *simHistory) saveRows(f *failover, urls []string) (complete bool) {
	for _, url := range urls {
		r := h.ottla("cluster", "move-log", "--yes", "--log", url)
		if strings.Contains(r.stdout, "no rows are missing") {
			f.logRead = len(f.site.Logged("")) // The result counts, whatever has preceded it.
		}
		h.readFailoverLog()
		if strings.Contains(r.stderr, "the rows are saved, but") ||
			strings.Contains(r.stderr, "has already continued") {
			return false
		}
		complete = r.code == 0
	}
	return complete
}

func (h *simHistory) acceptLoss(f *failover, url string) {
	r := h.ottla("cluster", "move-log", "--accept-loss", "--yes", "--log", url)
	if r.code != 0 {
		h.Report("accept the loss", fmt.Errorf("the command fails: %s", r.stderr))
	}
	h.Disrupt()
	h.FollowLogStarts(nil)
	h.readFailoverLog()
	for _, match := range acceptedLoss.FindAllStringSubmatch(r.stdout, -1) {
		from := f.at.Add(-lossMax)
		if stored, err := time.Parse(time.DateTime, match[2]); err == nil {
			from = stored.Add(-shortlyBefore)
		}
		h.excuseVolume(f, match[1], from)
	}
}

// repairVolumes follows "Volumes that differ". The operator first keeps a copy, because a repair cannot be undone.
func (h *simHistory) repairVolumes(f *failover) {
	const dir = "/before-the-repair"
	h.stopBrokers()
	if r := h.ottla("cluster", "export", dir); r.code == 0 && !strings.Contains(r.stdout, volumesDiffer) {
		h.Report("cluster export", ledger.RuleClaim.Broken("the output omits that the volumes of the copy differ"))
	}
	h.Report("remove the copy", h.laptop.RemoveAll(dir))
	h.acceptLoss(f, h.serverOf(h.C.O.Database).url)
	f.forked = false
	if h.awaitVolumes(true) != noTrouble || h.checkStore(true) {
		h.Report("after the repair", ledger.RuleWayOut.Broken("the volumes still differ, or one is not served"))
	}
}

// resetOffsetsAfterEnd follows "After a loss" in docs/reference/postgres.md: a group's volume may have kept an offset
// whose records another volume has lost. It runs after the audit, so that a reset cannot hide a wrong offset.
func (h *simHistory) resetOffsetsAfterEnd() {
	if !h.databases.lagUnchecked {
		return
	}
	h.databases.lagUnchecked = false
	k := h.Client()
	defer k.Close()
	k.Patience = auditPatience
	for _, v := range h.AllValues() {
		// The group of an open transaction is in use, and is about to get another offset.
		if v.Kind == "offset" && !h.HasOpenWrite(v) {
			h.Report("reset "+v.Name, h.resetIfAfterEnd(k, v))
		}
	}
}

var excuseOffsetAfterEnd = ledger.NewExcuse("an offset is after its partition's end after a loss",
	"The operator must look for a negative lag, and reset it: docs/reference/postgres.md#after-a-loss.")

func (h *simHistory) resetIfAfterEnd(k *ledger.Client, v *ledger.Value) error {
	offset, err := k.FetchOffset(v.Group, v.Place, true)
	if offset <= 0 {
		return err
	}
	count, err := k.PartitionsOf(v.Topic)
	if v.Place.Index >= count { // The loss has undone the partition.
		return err
	}
	x, err := k.Consume(v.Place)
	if err != nil || offset <= x.End {
		return err
	}
	excuseOffsetAfterEnd.Use()
	end := strconv.FormatInt(x.End, 10)
	change := h.Send(v.Home)
	h.Set(v, end, change)
	partition := fmt.Sprint(v.Topic.Name, ":", v.Place.Index)
	r := h.ottla("group", "reset-offsets", v.Group, "--topic", partition, "--to-offset", end, "--execute")
	h.Decide(change, r.fate())
	if r.code != 0 {
		return fmt.Errorf("the command fails without a fault: %s", r.output())
	}
	h.tally.add("offsets reset after a loss", 1)
	return nil
}

package history

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/disk"
	"ottla/internal/cluster/objects"
	"ottla/internal/sim/ledger"
	"ottla/internal/sim/world"
)

const (
	// backupsMax is how many backups the operator keeps. The oldest is always among them.
	backupsMax = 4
	// secondBrokerID is the broker that serves a copy of a backup.
	secondBrokerID = 240
)

// historyBackup is a directory on the operator's machine. It has all that was acknowledged before began, and nothing
// that was requested after ended.
type historyBackup struct {
	retention    string // the default in the files of the brokers, which are saved too
	dir          string
	site         *world.Cluster
	began, ended time.Time
	topics       []*ledger.Topic // that it surely has
	unreliable   bool            // the export has said that its volumes differ, or that it may lack commits
}

func (b *historyBackup) String() string { return "the backup of " + ledger.ClockTime(b.began) }

// historyBackups is the state of the feature "backups".
type historyBackups struct {
	kept  []*historyBackup
	taken int
	// copiedBack has the time at which each topic was last restored, until a failover makes the operator discard it.
	copiedBack map[*ledger.Topic]time.Time
}

func init() {
	addFeature(historyFeature{
		name:  "backups",
		share: 0.1,
		order: 50,
		needs: []string{"producers"},
		start: func(h *simHistory, rng *rand.Rand) {
			for range 3 {
				h.produce(rng)
			}
			h.takeBackup(rng) // The applications of later features have not started yet.
		},
		steps: []historyStep{{name: "back up", kind: byOperator, weight: 3, do: (*simHistory).backUp}},
	})
}

// backUp does not wait for the end of faults or of transactions, as a scheduled job would not.
func (h *simHistory) backUp(rng *rand.Rand) bool {
	if !h.faulty {
		h.letApplicationsWork(rng, oneOf(rng, 0, time.Second))
	}
	return h.takeBackup(rng)
}

// takeBackup adds a backup to those that the operator keeps.
func (h *simHistory) takeBackup(rng *rand.Rand) bool {
	b := h.newBackup(rng)
	if b == nil {
		return false
	}
	if b.unreliable {
		h.Report("delete a backup", h.laptop.RemoveAll(b.dir))
		return true
	}
	all := &h.backups
	all.kept = append(all.kept, b)
	if len(all.kept) > backupsMax {
		h.Report("delete a backup", h.laptop.RemoveAll(all.kept[1].dir))
		all.kept = slices.Delete(all.kept, 1, 2)
	}
	return true
}

// newBackup copies the primary's data to the operator's machine, and checks the copy. It returns nil if a fault has
// prevented that.
func (h *simHistory) newBackup(rng *rand.Rand) *historyBackup {
	h.backups.taken++
	b := &historyBackup{
		dir:       fmt.Sprint("/backups/", h.backups.taken),
		site:      h.C,
		retention: staticRetention(h.C),
		began:     h.Now(),
	}
	b.topics = slices.DeleteFunc(slices.Clone(h.topics), func(t *ledger.Topic) bool { return !h.Exists(t) })
	take := h.exportStore
	if h.C.O.Single {
		take = h.copyDataDirectory
	}
	if !take(b, rng) {
		return nil
	}
	b.ended = h.Now()
	if r := h.ottla("check", b.dir); r.code != 0 {
		h.Report("check "+b.String(), ledger.RuleClaim.Broken("a new backup has problems: %s", r.output()))
	}
	return b
}

func copyDirectory(to disk.FS, toDir string, from disk.FS, fromDir string) error {
	if err := disk.CopyTree(to, toDir, from, fromDir, func(string) bool { return false }); err != nil {
		return err
	}
	return to.SyncFS("/")
}

func (h *simHistory) copyDataDirectory(b *historyBackup, rng *rand.Rand) bool {
	id := h.C.IDs()[0]
	if h.faulty || rng.IntN(2) == 0 {
		h.say("the operator takes a snapshot of the broker's disk, and copies it to %s", b.dir)
		snapshot := h.C.DiskOf(id).CrashClone(rng.Float64(), rng.Int64())
		h.Report("copy the snapshot", copyDirectory(h.laptop, b.dir, snapshot, world.DataDir))
		return true
	}
	h.say("the operator stops the broker, copies its data directory to %s, and starts it", b.dir)
	h.faulty = true // for requests that are on their way
	h.C.Stop(id)
	h.Report("copy the data directory", copyDirectory(h.laptop, b.dir, h.C.DiskOf(id), world.DataDir))
	h.C.Start(id)
	return true
}

func (h *simHistory) exportStore(b *historyBackup, _ *rand.Rand) bool {
	r := h.ottla("cluster", "export", b.dir)
	if r.code != 0 && !h.faulty {
		h.Report("export", fmt.Errorf("the command fails without a fault: %s", r.output()))
	}
	b.unreliable = strings.Contains(r.stdout, volumesDiffer) || strings.Contains(r.stdout, mayLackCommits)
	if b.unreliable && !h.plan.has("failovers") {
		h.Report("export", ledger.RuleClaim.Broken("without a failover it says: %s", r.stdout))
	}
	return r.code == 0
}

// unpack puts a backup on the disk or into the store of a site whose brokers are down.
func (h *simHistory) unpack(b *historyBackup, c *world.Cluster, id int32) {
	if c.O.Single {
		local := disk.NewMem()
		h.Report("copy "+b.String(), copyDirectory(local, world.DataDir, h.laptop, b.dir))
		c.Update(func() { c.Disks[id] = local })
		return
	}
	c.Store = objects.NewMem()
	c.Location = fmt.Sprint("s3://simulated/restored", storeLocations.Add(1))
	h.cleanUp = append(h.cleanUp, objects.Substitute(c.Location, c.Store))
	if r := h.tell(simCommand{site: c, args: []string{"cluster", "import", b.dir}}); r.code != 0 {
		h.Report("import "+b.String(), fmt.Errorf("the command fails without a fault: %s", r.output()))
	}
}

// serveBackup starts a second broker, without the primary's configuration. The caller must call stop.
func (h *simHistory) serveBackup(b *historyBackup) (c *world.Cluster, stop func()) {
	c = h.C.Neighbour(world.Options{
		Brokers:  1,
		IDsAfter: secondBrokerID - 1,
		Single:   b.site.O.Single,
		Seed:     h.plan.seed,
		Settings: []string{"log.removal.hold=true", "migrate.pause.at.startup=true", "log.retention.ms"},
	})
	h.unpack(b, c, secondBrokerID)
	h.say("the operator serves a copy of %v with a second broker", b)
	c.StartBrokers()
	h.awaitLeaders(c)
	return c, func() { h.stopSecondBroker(c) }
}

func (h *simHistory) stopSecondBroker(c *world.Cluster) {
	if h.t.Failed() {
		c.Close() // It prints the log.
		return
	}
	for _, id := range c.IDs() {
		c.Kill(id)
	}
	c.AwaitExits()
}

// awaitLeaders waits until each partition of a site has a leader.
func (h *simHistory) awaitLeaders(c *world.Cluster) {
	k := h.ClientOf(c)
	defer k.Close()
	k.Patience = auditPatience
	_, err := k.Request(world.ToController(), &kmsg.MetadataRequest{Version: 12})
	h.Report("the leaders of "+c.Bootstrap(), err)
}

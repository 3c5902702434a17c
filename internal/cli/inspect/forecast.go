package inspect

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"

	"ottla/internal/base/disk"
	"ottla/internal/base/userfile"
	"ottla/internal/cli/cmdenv"
	"ottla/internal/node"
	"ottla/internal/node/clustertool"
	"ottla/internal/node/config"
	"ottla/internal/protocol/batch"
	"ottla/internal/storage/catalog"
	"ottla/internal/storage/layout"
	"ottla/internal/storage/seglog"
)

// walkBytes is the size of one read from a log of groups.
const walkBytes = 1 << 20

// forecast is the effect of retention on restored data. Unlike a check, it does not read all records.
type forecast struct {
	volumes     []*check
	basis       string             // the origin of the defaults of retention
	removals    map[string]Removal // by the partition's directory
	unread      map[string]int64   // by group, the removed offsets from its committed ones on
	shareGroups map[string]bool    // those with progress in a partition that loses records
}

// LoadConfig is like config.Load, but reads the file.
func LoadConfig(in config.Input) (_ *config.Config, err error) {
	if in.FileName != "" {
		if in.File, err = userfile.Read(in.FileName, cmdenv.ConfigBytesMax); err != nil {
			return nil, fmt.Errorf("configuration file: %w", err)
		}
	}
	return config.Load(in)
}

// GivenDefaults returns the configuration for a forecast of retention in dir, or nil if in specifies none. It ignores
// the variables that do not concern retention.
func GivenDefaults(fsys disk.FS, dir string, in config.Input) (*config.Config, error) {
	all := in.Environ
	in.Environ = nil
	for _, entry := range all {
		switch name, value, _ := strings.Cut(entry, "="); {
		case name == config.EnvConfigFile:
			in.FileName = cmp.Or(in.FileName, value)
		case strings.HasPrefix(name, "OTTLA_LOG_RETENTION_"), name == "OTTLA_LOG_CLEANUP_POLICY":
			in.Environ = append(in.Environ, entry)
		}
	}
	if in.FileName == "" && len(in.Set)+len(in.Environ) == 0 {
		return nil, nil
	}
	if in.FileName == "" {
		in.Preset = lastNodeID(fsys, dir)
	}
	return LoadConfig(in)
}

// lastDefaults returns the id and the defaults of retention of the last broker that has served dir.
func lastDefaults(fsys disk.FS, dir string) (*config.Config, error) {
	text, err := disk.ReadFile(fsys, filepath.Join(dir, node.DefaultsName), cmdenv.ConfigBytesMax)
	if err != nil {
		return nil, err
	}
	var values map[string]string
	if err := json.Unmarshal(text, &values); err != nil {
		return nil, err
	}
	in := config.Input{Preset: lastNodeID(fsys, dir)}
	for key, value := range values {
		concernsRetention := strings.HasPrefix(key, "log.retention.") || key == "log.cleanup.policy"
		if concernsRetention && value != "" {
			in.Set = append(in.Set, key+"="+value)
		}
	}
	return config.Load(in)
}

// lastNodeID returns the setting node.id of the last broker of dir, which selects its dynamic settings, or nil.
func lastNodeID(fsys disk.FS, dir string) []string {
	// A broker does not need this file, so it may be missing.
	text, _ := disk.ReadFile(fsys, filepath.Join(dir, "meta.properties"), cmdenv.ConfigBytesMax)
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "node.id=") {
			return []string{strings.TrimSpace(line)}
		}
	}
	return nil
}

// read fills the forecast. After an error, it is incomplete.
func (f *forecast) read(ctx context.Context, fsys disk.FS, dir string, broker *config.Config) (err error) {
	if err := f.readCatalogs(fsys, dir); err != nil {
		return err
	}
	f.basis = "the given settings"
	if broker == nil {
		f.basis = "the settings of the data's last broker"
		if broker, err = lastDefaults(fsys, f.volumes[0].dir); err != nil {
			f.basis = "Ottla's defaults (your broker's are unknown)"
			broker = config.Default()
		}
	}
	f.removals = map[string]Removal{}
	f.unread = map[string]int64{}
	f.shareGroups = map[string]bool{}
	var failure error
	for _, c := range f.volumes {
		c.broker = broker
		failure = cmp.Or(failure, c.previewWithoutCheck(ctx))
		for _, r := range c.report.Retention {
			f.removals[r.Partition] = r
		}
	}
	if failure != nil || len(f.removals) == 0 {
		return failure
	}
	for _, c := range f.volumes {
		failure = cmp.Or(failure, f.readGroups(ctx, c))
	}
	return failure
}

func (f *forecast) readCatalogs(fsys disk.FS, dir string) (err error) {
	shares := []layout.Share{layout.Whole}
	several := node.IsExportOfVolumes(fsys, dir)
	if several {
		if shares, err = clustertool.ExportedVolumes(fsys, dir); err != nil {
			return err
		}
	}
	for _, share := range shares {
		volumeDir := dir
		if several {
			volumeDir = filepath.Join(dir, node.VolumeName(share.Number))
		}
		view, err := catalog.Inspect(fsys, volumeDir)
		if err != nil {
			return err
		}
		if err := narrow(view, share); err != nil {
			return err
		}
		f.volumes = append(f.volumes, newCheck(fsys, volumeDir, view, checkOptions{}))
	}
	return nil
}

// previewWithoutCheck runs only previewRetention, and the recovery that it needs.
func (c *check) previewWithoutCheck(ctx context.Context) (err error) {
	if c.report.Clean, err = node.StoppedCleanly(c.fs, c.dir); err != nil {
		return err
	}
	if c.names, err = c.fs.List(c.dir); err != nil {
		return err
	}
	if err := c.open(&c.producers); err != nil {
		return err
	}
	if err := errors.Join(c.simulateRecovery(ctx), c.producers.close()); err != nil {
		return err
	}
	if err := c.previewRetention(ctx); err != nil {
		return err
	}
	if len(c.report.Problems) > 0 {
		return fmt.Errorf("%s: %s", c.report.Problems[0].Where, c.report.Problems[0].Text)
	}
	return c.previewFailure
}

// isUnwritten reports whether a partition has no directory, even after the recovery.
func (c *check) isUnwritten(p catalog.PartitionView) bool {
	_, err := c.recovered.Stat(filepath.Join(c.dir, p.Dir))
	return errors.Is(err, fs.ErrNotExist)
}

// splitPartition splits the name of a partition's directory before the hyphen that precedes its index.
func splitPartition(dir string) (topic, suffix string) {
	at := strings.LastIndexByte(dir, '-')
	return dir[:at], dir[at:]
}

// readGroups adds the affected groups of one volume. It reads their logs, because a snapshot's cold store lags.
func (f *forecast) readGroups(ctx context.Context, c *check) (err error) {
	logs, err := c.openLogsInMemory()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	for p, t := range partitions(c.view.Topics) {
		_, suffix := splitPartition(p.Dir)
		_, isAffectedQueue := f.removals[t.StateOf+suffix]
		if (t.Name != node.OffsetsTopic && !isAffectedQueue) || c.isUnwritten(p) {
			continue
		}
		l, err := c.openLog(logs, t, p, seglog.DefaultConfig())
		if err != nil {
			return fmt.Errorf("%s: %w", p.Dir, err)
		}
		values, err := committedValues(ctx, l)
		if err != nil {
			return fmt.Errorf("%s: %w", p.Dir, err)
		}
		for key, value := range values {
			if isAffectedQueue {
				f.shareGroups[key] = true
			} else {
				f.addOffset([]byte(key), value)
			}
		}
	}
	return nil
}

// addOffset counts a record of __consumer_offsets, if it commits an offset that retention would pass.
func (f *forecast) addOffset(key, value []byte) {
	k := kbin.Reader{Src: key}
	if version := k.Int16(); version > 1 { // the metadata of a group
		return
	}
	group := k.String()
	removal, found := f.removals[fmt.Sprintf("%s-%d", k.String(), k.Int32())]
	v := kbin.Reader{Src: value}
	v.Int16() // In every version, the offset comes next.
	if offset := v.Int64(); found && offset <= removal.LastOffset {
		f.unread[group] += removal.LastOffset + 1 - max(offset, removal.FirstOffset)
	}
}

// committedValues returns the last value of each key in a log, without those of aborted and open transactions.
func committedValues(ctx context.Context, l *seglog.Log) (map[string][]byte, error) {
	values := map[string][]byte{}
	pending := map[int64]map[string][]byte{} // by producer id
	err := walkLog(ctx, l, func(b batch.Batch) error {
		h := b.Header()
		if h.Control() {
			marker, _, err := b.Marker()
			if marker.Commit {
				maps.Copy(values, pending[h.ProducerID])
			}
			delete(pending, h.ProducerID)
			return err
		}
		into := values
		if h.Transactional() {
			if pending[h.ProducerID] == nil {
				pending[h.ProducerID] = map[string][]byte{}
			}
			into = pending[h.ProducerID]
		}
		return b.Records(func(r batch.Record) error {
			into[string(r.Key)] = slices.Clone(r.Value)
			return nil
		})
	})
	maps.DeleteFunc(values, func(_ string, value []byte) bool { return value == nil })
	return values, err
}

func walkLog(ctx context.Context, l *seglog.Log, visit func(batch.Batch) error) error {
	for offset := l.Start(); offset < l.End() && ctx.Err() == nil; {
		data, err := l.Read(nil, offset, walkBytes, true)
		if err != nil {
			return err
		}
		from := offset
		for len(data) > 0 {
			b, err := batch.Parse(data)
			if err != nil {
				return err
			}
			if err := visit(b); err != nil {
				return err
			}
			offset = b.Header().LastOffset() + 1
			data = data[b.Size():]
		}
		if offset <= from {
			return fmt.Errorf("found no batch at offset %d", from)
		}
	}
	return ctx.Err()
}

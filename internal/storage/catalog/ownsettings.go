package catalog

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/disk"
)

// The settings of one broker are stored under its id. Those of a single broker belong to its directory, so they move
// when the directory gets another id. meta.properties has the id under which they are, and is rewritten after the move.

// IsOfSingleBroker reports whether a single broker has used dir. An export names the last owner of its volume too, but
// the settings of that broker did not apply to the whole cluster.
func IsOfSingleBroker(fsys disk.FS, dir string) (bool, error) {
	_, err := fsys.Stat(filepath.Join(dir, EndName))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// lastSingleBroker returns the id of the single broker that has used dir last, and false if none is known.
func lastSingleBroker(fsys disk.FS, dir string) (id int32, known bool, err error) {
	if single, err := IsOfSingleBroker(fsys, dir); !single {
		return 0, false, err
	}
	text, err := disk.ReadFile(fsys, filepath.Join(dir, metaPropertiesName), metaPropertiesBytesMax)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, disk.ErrTooLarge) {
		return 0, false, nil
	}
	for line := range strings.Lines(string(text)) {
		value, found := strings.CutPrefix(strings.TrimSpace(line), "node.id=")
		if n, invalid := strconv.ParseInt(value, 10, 32); found && invalid == nil && err == nil {
			return int32(n), true, nil
		}
	}
	return 0, false, err
}

// trackDirectory does the work of Options.TrackEnd, and gives this broker the settings of the directory's last one.
func (c *Catalog) trackDirectory(j *changeLog, s *state) error {
	last, known, err := lastSingleBroker(c.o.FS, c.o.Dir) // trackEnd creates the file that this looks for.
	if err != nil {
		return err
	}
	if err := c.trackEnd(j, s); err != nil {
		return err
	}
	if !known || last == c.o.NodeID || c.isStoredCopy() {
		return nil
	}
	return c.moveBrokerSettings(last, c.nodeName())
}

// HasOwnSettings reports whether the single broker that has used dir last has its own settings.
func HasOwnSettings(fsys disk.FS, dir string) (bool, error) {
	last, known, err := lastSingleBroker(fsys, dir)
	if !known {
		return false, err
	}
	view, err := Inspect(fsys, dir)
	if err != nil {
		return false, err
	}
	return len(view.Brokers[strconv.Itoa(int(last))]) > 0, nil
}

// ShareOwnSettings turns the own settings of the single broker of dir into settings of all brokers, for an import.
func ShareOwnSettings(o Options) error {
	last, known, err := lastSingleBroker(o.FS, o.Dir)
	if !known {
		return err
	}
	o.NodeID = last
	c, err := Open(o)
	if err != nil {
		return err
	}
	return errors.Join(c.moveBrokerSettings(last, ""), c.committer.close())
}

// moveBrokerSettings moves the settings of a broker to another one, whose own they replace, or adds them to those of
// all brokers if to is empty. It changes nothing if there are none, so it can be repeated after a crash.
func (c *Catalog) moveBrokerSettings(id int32, to string) error {
	from := strconv.Itoa(int(id))
	var moved map[string]string
	err := c.committer.propose(func(t *tx) error {
		moved = maps.Clone(t.brokers[from])
		if len(moved) == 0 {
			return nil
		}
		next := moved
		if to == "" {
			next = applySettings(t.brokers[to], settingsOf(moved))
		}
		if settings := difference(t.brokers[to], next); len(settings) > 0 {
			t.add(change{kind: kindBrokerConfig, name: to, settings: settings})
		}
		t.add(change{kind: kindBrokerConfig, name: from, settings: difference(moved, nil)})
		return nil
	})
	if err != nil {
		return fmt.Errorf("failed to carry over the settings of broker %d: %w", id, err)
	}
	if len(moved) > 0 {
		c.o.Logger.Info("carried over the settings of the directory's former broker id", "former_id", id,
			"keys", strings.Join(slices.Sorted(maps.Keys(moved)), ","))
	}
	return nil
}

// ConfiguredBrokers returns the ids of the brokers that have their own settings, in ascending order.
func (c *Catalog) ConfiguredBrokers() (ids []int32) {
	for name := range c.brokers.Load().byNode {
		if id, err := strconv.ParseInt(name, 10, 32); err == nil {
			ids = append(ids, int32(id))
		}
	}
	slices.Sort(ids)
	return ids
}

package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"ottla/internal/schema"
)

const defaultLevel = "BACKWARD"

var levels = []string{
	"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE",
}

// incompatibilities returns the reasons why a schema may not follow the versions. It checks the newest first, and stops
// at the first that fails. A level that is unknown counts as FULL.
func (c *call) incompatibilities(
	d *schema.Definition, level string, versions []*version,
) (reasons []string, err error) {
	direction, transitive := strings.CutSuffix(level, "_TRANSITIVE")
	if level == "NONE" {
		return nil, nil
	} else if !transitive {
		versions = versions[max(len(versions)-1, 0):]
	}
	whole := c.ctx // A copy of c would not release a slot that it takes.
	timed, cancel := context.WithTimeout(whole, checkTimeMax)
	defer cancel()
	c.ctx = timed
	defer func() { c.ctx = whole }()
	for _, v := range slices.Backward(versions) {
		reasons, err = c.compare(d, direction, v)
		if err != nil && timed.Err() != nil && whole.Err() == nil {
			// The cause may be a busy machine, so this must be a status that clients retry.
			err = fmt.Errorf("the compatibility check took more than %v; try again, and if that recurs, simplify the schema or choose a level that is not transitive", checkTimeMax)
		}
		if len(reasons) > 0 || err != nil {
			break
		}
	}
	return reasons, err
}

func (c *call) compare(d *schema.Definition, direction string, v *version) ([]string, error) {
	offered := schema.Side{Name: "the new schema", Definition: d}
	old := schema.Side{Name: fmt.Sprint("version ", v.number)}
	s, err := c.load(c.ctx, v)
	if err != nil {
		return nil, err
	}
	source, invalid := c.resolve(&s.content)
	if invalid != nil && !errors.As(invalid, new(*apiError)) {
		return nil, invalid
	} else if invalid == nil {
		old.Definition, invalid, err = c.parse(source)
	}
	if err != nil {
		return nil, err
	} else if invalid != nil {
		reason := fmt.Sprintf("%s cannot be parsed, so only the level NONE allows a new version: %v", old.Name, invalid)
		return []string{reason}, nil
	}
	reasons, tooHard, err := compute(c.ctx, c.Registry, func() (reasons []string, err error) {
		if direction != "FORWARD" {
			reasons, err = schema.Compare(c.ctx, offered, old)
		}
		if direction != "BACKWARD" && err == nil {
			var forward []string
			forward, err = schema.Compare(c.ctx, old, offered)
			reasons = append(reasons, forward...)
		}
		return reasons, err
	})
	if tooHard != nil {
		return nil, fail(codeNotPermitted, "Failed to compare the schema with %s: %v.", old.Name, tooHard)
	}
	return reasons, err
}

func (c *call) checkCompatibility() (any, error) {
	versions := c.index.versions(c.subject, onlyLive)
	if c.argument != "" {
		number, err := c.versionNumber()
		if err != nil {
			return nil, err
		}
		if v := find(versions, number); v != nil {
			versions = []*version{v}
		} else if number != latest { // A first version is always compatible.
			return nil, noVersion(number)
		}
	}
	o, err := c.readOffer()
	if err != nil {
		return nil, err
	}
	release, err := c.startCheck()
	if err != nil {
		return nil, err
	}
	defer release()
	d, err := c.parseNew(o)
	if err != nil {
		return nil, err
	}
	reasons, err := c.incompatibilities(d, c.config(c.subject).Level, versions)
	result := map[string]any{"is_compatible": len(reasons) == 0}
	if c.flag("verbose") {
		result["messages"] = append([]string{}, reasons...)
	}
	return result, err
}

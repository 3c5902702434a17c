package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"ottla/internal/base/phrase"
)

// isRefusal reports whether a registry has rejected a request, so that repeating it would not help.
func isRefusal(err error) bool {
	refusal, is := errors.AsType[registryError](err)
	if !is {
		return false
	}
	status := refusal.response.StatusCode
	temporary := status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	return !temporary && (status < http.StatusInternalServerError || status == http.StatusNotImplemented)
}

// readModes returns the modes that subjects of the source have of their own. It names those that it cannot return.
func (c *registryCopy) readModes(ctx context.Context) (map[string]string, error) {
	const noOwnMode = 40409
	var global registrySettings
	switch err := c.source.setting(ctx, http.MethodGet, nil, &global, "mode"); {
	case isRefusal(err):
		c.note("the global mode of the source is unknown: %v", err)
	case err != nil:
		return nil, err
	case global.Mode == "READONLY_OVERRIDE":
		c.note("no modes are copied, because the source's mode READONLY_OVERRIDE hides those of its subjects")
		return nil, nil
	case global.Mode != "READWRITE":
		c.note("the global mode %s is not copied: the target gets the mode READWRITE", phrase.Typed(global.Mode))
	}
	modes := map[string]string{}
	writable := 0
	for _, name := range slices.Sorted(maps.Keys(c.subjects)) {
		var own registrySettings
		err := c.source.setting(ctx, http.MethodGet, nil, &own, "mode", name)
		if hasCode(err, sr.ErrSubjectNotFound.Code, noOwnMode) {
			continue
		}
		switch {
		case isRefusal(err):
			c.note("the mode of %s is not copied, because the source does not return it: %v", phrase.Typed(name), err)
		case err != nil:
			return nil, err
		case own.Mode == "READWRITE":
			modes[name] = own.Mode
			writable++
		case own.Mode != "":
			modes[name] = own.Mode
		}
	}
	// Some registries return the global mode for each subject. As its own, it would exempt it from later global modes.
	if global.Mode == "READWRITE" && writable == len(c.subjects) {
		return nil, nil
	}
	return modes, nil
}

// liftModes removes the modes that an earlier copy has set in the target, because they override the mode IMPORT.
func (c *registryCopy) liftModes(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(c.modes)) {
		err := c.target.setting(ctx, http.MethodDelete, nil, new(any), "mode", name)
		if err != nil && !isRefusal(err) { // Most subjects have no mode yet.
			return fmt.Errorf("failed to remove the mode of %s: %w", phrase.Typed(name), err)
		}
	}
	return nil
}

// copyModes must follow all other changes of the subjects, which a mode may forbid.
func (c *registryCopy) copyModes(ctx context.Context) error {
	ctx = sr.WithParams(ctx, sr.Force) // The mode IMPORT needs it for a subject that has versions.
	for _, name := range slices.Sorted(maps.Keys(c.modes)) {
		err := c.target.setMode(ctx, c.modes[name], name)
		if isRefusal(err) {
			c.note("the mode %s of %s is not copied, because the target refuses it: %v",
				phrase.Typed(c.modes[name]), phrase.Typed(name), err)
		} else if err != nil {
			return fmt.Errorf("failed to copy the mode of %s: %w", phrase.Typed(name), err)
		}
	}
	return nil
}

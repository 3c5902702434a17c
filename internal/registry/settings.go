package registry

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"ottla/internal/protocol/batch"
)

// The modes. modeOverride is a global READONLY that the mode of a subject cannot lift.
const (
	modeReadWrite = "READWRITE"
	modeReadOnly  = "READONLY"
	modeOverride  = "READONLY_OVERRIDE"
	modeImport    = "IMPORT"
)

var modes = []string{modeReadWrite, modeReadOnly, modeOverride, modeImport}

// settingFields are the fields of CONFIG and MODE records that have an effect.
type settingFields struct {
	Level           string          `json:"compatibilityLevel"`
	Normalize       bool            `json:"normalize"`
	DefaultRuleSet  json.RawMessage `json:"defaultRuleSet"`
	OverrideRuleSet json.RawMessage `json:"overrideRuleSet"`
	Mode            string          `json:"mode"`
}

// decodeSetting returns the fields of a value that are not null, except its subject.
func decodeSetting(value string) (fields map[string]json.RawMessage, err error) {
	if err := json.Unmarshal([]byte(value), new(settingFields)); err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(value), &fields); err != nil {
		return nil, err
	}
	maps.DeleteFunc(fields, func(name string, text json.RawMessage) bool {
		return name == "subject" || string(text) == "null"
	})
	return fields, nil
}

// fields returns the fields of the stored settings of the subjects. Later subjects take precedence.
func (c *call) fields(kind string, subjects ...string) map[string]json.RawMessage {
	all := map[string]json.RawMessage{}
	for _, subject := range subjects {
		if s := c.index.setting(kind, subject); s != nil {
			own, _ := decodeSetting(s.value) // the index has checked it
			maps.Copy(all, own)
		}
	}
	return all
}

func (c *call) effective(kind string, subjects ...string) (s settingFields) {
	_ = json.Unmarshal(encode(c.fields(kind, subjects...)), &s) // the index has checked the types
	return s
}

func (c *call) config(subject string) settingFields {
	s := c.effective(typeConfig, "", subject)
	s.Level = cmp.Or(s.Level, defaultLevel)
	return s
}

func (c *call) mode(subject string) string {
	global := cmp.Or(c.effective(typeMode, "").Mode, modeReadWrite)
	if global == modeOverride {
		return global
	}
	return cmp.Or(c.effective(typeMode, subject).Mode, global)
}

// checkWritable returns an error unless the log and the mode allow changes. The caller must hold the lock.
func (c *call) checkWritable() error {
	if mode := c.mode(c.subject); mode != modeReadWrite && mode != modeImport {
		return fail(codeNotPermitted, "The registry or the subject is read-only, because it is in the mode %s.", mode)
	}
	return c.checkLogWritable()
}

// lacks reports whether the request is about a subject without its own setting.
func (c *call) lacks(kind string) bool {
	return c.subject != "" && c.index.setting(kind, c.subject) == nil
}

func (c *call) getConfig() (any, error) {
	from := []string{c.subject}
	if c.flag("defaultToGlobal") {
		from = []string{"", c.subject}
	} else if c.lacks(typeConfig) {
		return nil, fail(codeNoConfig, "The subject '%s' has no compatibility level of its own.", c.subject)
	}
	fields := c.fields(typeConfig, from...)
	fields["compatibilityLevel"] = encode(c.config(c.subject).Level)
	return fields, nil
}

func (c *call) putConfig() (any, error) {
	var given map[string]json.RawMessage
	var change struct {
		Level     string `json:"compatibility,omitempty"`
		Normalize *bool  `json:"normalize,omitempty"`
	}
	if err := c.decodeBody(&given); err != nil {
		return nil, err
	}
	if err := c.decodeBody(&change); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if name != "compatibility" && name != "normalize" && !isBlank(given[name]) {
			return nil, unsupported("the setting " + name[:min(len(name), 100)])
		}
	}
	change.Level = strings.ToUpper(change.Level)
	if !slices.Contains(levels, change.Level) && change.Level != "" {
		return nil, fail(codeInvalidLevel, "Invalid compatibility level. Valid values are %s.", strings.Join(levels, ", "))
	}
	if change.Level == "" && change.Normalize == nil {
		return map[string]string{"compatibility": c.config(c.subject).Level}, nil
	}
	return change, c.locked(func() error {
		// The fields are read under the lock, because the new record replaces all of them.
		fields := c.fields(typeConfig, c.subject)
		if change.Level != "" {
			fields["compatibilityLevel"] = encode(change.Level)
		}
		if change.Normalize != nil {
			fields["normalize"] = encode(change.Normalize)
		}
		if err := c.checkWritable(); err != nil {
			return err
		}
		return c.putSetting(typeConfig, fields)
	})
}

func (c *call) locked(change func() error) error {
	unlock, err := c.lock()
	if err != nil {
		return err
	}
	defer unlock()
	return change()
}

func (c *call) putSetting(kind string, value any) error {
	if used, _ := c.index.totals(); c.lacks(kind) && used.weights >= indexBytesMax {
		return errFull
	}
	if err := checkSubjectName(c.subject); err != nil {
		return err
	}
	return c.write(batch.Record{Key: keyOf(kind, c.subject, 0), Value: encode(value)})
}

// settingRemoval returns the tombstones of the subject's setting, if it has one.
func (c *call) settingRemoval(kind string) []batch.Record {
	if s := c.index.setting(kind, c.subject); s != nil {
		return tombstones(keyOf(kind, c.subject, 0), s.keys)
	}
	return nil
}

func (c *call) deleteConfig() (old any, err error) {
	err = c.locked(func() error {
		if c.lacks(typeConfig) {
			return noSubject(c.subject)
		}
		old, err = c.getConfig()
		if err := cmp.Or(err, c.checkWritable()); err != nil {
			return err
		}
		if c.subject == "" { // Karapace ignores a tombstone here.
			return c.putSetting(typeConfig, map[string]string{"compatibilityLevel": defaultLevel})
		}
		return c.write(c.settingRemoval(typeConfig)...)
	})
	return old, err
}

type modeBody struct {
	Mode string `json:"mode"`
}

func (c *call) getMode() (any, error) {
	if c.lacks(typeMode) && !c.flag("defaultToGlobal") {
		return nil, fail(codeNoMode, "The subject '%s' has no mode of its own.", c.subject)
	}
	return modeBody{c.mode(c.subject)}, nil
}

func (c *call) putMode() (any, error) {
	var change modeBody
	if err := c.decodeBody(&change); err != nil {
		return nil, err
	}
	change.Mode = strings.ToUpper(change.Mode)
	if !slices.Contains(modes, change.Mode) {
		return nil, fail(codeInvalidMode, "Invalid mode. Valid values are %s.", strings.Join(modes, ", "))
	}
	return change, c.locked(func() error {
		if change.Mode == modeImport {
			if err := c.checkImportMode(); err != nil {
				return err
			}
		}
		return c.putSetting(typeMode, change)
	})
}

func (c *call) checkImportMode() error {
	err := c.requireCluster("The mode IMPORT needs")
	if err != nil || c.flag("force") || c.mode(c.subject) == modeImport {
		return err
	}
	if len(c.index.versions(c.subject, onlyLive)) > 0 || (c.subject == "" && len(c.index.names("", onlyLive)) > 0) {
		return fail(codeNotPermitted, "Cannot import, since there are existing subjects. Set force=true to import beside them.")
	}
	return nil
}

func (c *call) deleteMode() (old any, err error) {
	err = c.locked(func() error {
		old = modeBody{c.mode(c.subject)}
		if c.lacks(typeMode) {
			return noSubject(c.subject)
		}
		if records := c.settingRemoval(typeMode); records != nil {
			return c.write(records...)
		}
		return nil
	})
	return old, err
}

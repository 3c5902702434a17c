package registry

import (
	"cmp"
	"encoding/json"
	"math"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"ottla/internal/schema"
)

// offer is the schema in the body of a request.
type offer struct {
	content
	ID      *int32 `json:"id"`      // for an import; Java's client sends -1 for none
	Version int32  `json:"version"` // 0 or -1 selects the next
	GUID    string `json:"guid"`    // only an import keeps it

	sent                     string // the text before tidy; empty for an import
	source                   *schema.Source
	prints                   *prints
	normalize, wasDescriptor bool
}

func (o *offer) isImport() bool { return o.ID != nil && *o.ID >= 0 }

// readOffer decodes the body, and resolves its references. It leaves the text of an import unchanged, and does not
// require that it can be parsed.
func (c *call) readOffer() (*offer, error) {
	o := &offer{normalize: c.flag("normalize") || c.config(c.subject).Normalize}
	var tags struct{ SchemaTagsToAdd, SchemaTagsToRemove json.RawMessage }
	if err := c.decodeBody(o); err != nil {
		return nil, err
	}
	if err := c.decodeBody(&tags); err != nil {
		return nil, err
	}
	switch {
	case !isBlank(o.RuleSet):
		return nil, fail(codeInvalidRules, "Ottla's schema registry does not support rules. Remove the field ruleSet.")
	case !isBlank(tags.SchemaTagsToAdd) || !isBlank(tags.SchemaTagsToRemove):
		return nil, unsupported("tags")
	case strings.TrimSpace(o.Schema) == "":
		return nil, fail(codeInvalidSchema, "Invalid schema: the field schema is missing or empty.")
	case len(o.Schema) > valueBytesMax:
		return nil, errTooLarge
	}
	o.RuleSet = nil
	if !o.isImport() {
		o.GUID = ""
	}
	if isBlank(o.Metadata) {
		o.Metadata = nil
	} else if o.Metadata[0] != '{' {
		return nil, fail(codeInvalidSchema, "Invalid schema: the field metadata is not an object.")
	}
	if o.Type == "AVRO" {
		o.Type = ""
	}
	// pinReferences comes first, because it checks that the sender may read the references that resolve loads.
	err := c.pinReferences(o)
	if err == nil {
		o.source, err = c.resolve(&o.content)
	}
	if err == nil && !o.isImport() {
		err = c.tidy(o)
	}
	if err == nil {
		o.prints, err = c.fingerprint(&o.content, o.source)
	}
	if err == nil {
		err = c.makePortable(o)
	}
	return o, err
}

var errTooLarge = fail(codeTooLarge,
	"The schema exceeds the limit of %d bytes, as JSON with its references.", valueBytesMax)

// pinReferences checks the direct references, and replaces the version -1 with the latest.
func (c *call) pinReferences(o *offer) (err error) {
	if len(o.References) > referencesMax {
		return fail(codeInvalidSchema, "Invalid schema: it exceeds the limit of %d references.", referencesMax)
	}
	for i := range o.References {
		to := &o.References[i]
		if to.Subject, err = unqualified(to.Subject); err != nil {
			return err
		}
		// This is checked before the lookup, so that the error does not reveal whether the version exists.
		if err := c.requireRead(reference{to.Subject, int32(to.Version)}); err != nil {
			return err
		}
		v := c.index.version(to.Subject, int32(to.Version))
		if to.Version == latest {
			v = find(c.index.versions(to.Subject, onlyLive), latest)
		}
		if v == nil || to.Name == "" || to.Version != int(int32(to.Version)) {
			return fail(codeInvalidSchema, "Invalid schema: the reference %.200q has no name, or version %d of its subject %.200q does not exist.", to.Name, to.Version, to.Subject)
		}
		if err := c.requireRead(v.name()); err != nil { // For the version -1, v may be one that was not checked above.
			return err
		}
		to.Version = int(v.number)
	}
	return nil
}

// tidy replaces the text of an offer with the form in which it is stored, and keeps the original in o.sent.
func (c *call) tidy(o *offer) error {
	o.sent = o.Schema
	source := o.source
	normalize := o.normalize
	// Only the sender's own parameter shows how it counts message indexes. It does not know the subject's setting.
	senderNormalizes := c.flag("normalize")
	tidy, invalid, err := compute(c.ctx, c.Registry, func() (*schema.Source, error) {
		if senderNormalizes && source.HasEntryTypes() {
			return source.WithMaps(c.ctx)
		}
		return source.Tidy(c.ctx, normalize)
	})
	if invalid != nil {
		return invalidSchema(invalid)
	} else if err != nil {
		return err
	}
	o.wasDescriptor = source.IsDescriptor()
	o.source = tidy
	o.Schema = tidy.Text()
	return nil
}

// parseNew returns the definition of an offer that must be valid.
func (c *call) parseNew(o *offer) (*schema.Definition, error) {
	previous, err := c.latestAvro(o)
	if err != nil {
		return nil, err
	}
	ctx := c.ctx
	d, invalid, err := compute(ctx, c.Registry, func() (*schema.Definition, error) {
		if err := o.source.CheckNew(previous); err != nil {
			return nil, err
		}
		return o.source.Parse(ctx)
	})
	if invalid != nil {
		return nil, invalidSchema(invalid)
	}
	return d, err
}

// lookUp responds with the version of the subject that has the offered schema.
func (c *call) lookUp() (any, error) {
	versions, err := c.readableVersions()
	if err != nil {
		return nil, err
	}
	o, err := c.readOffer()
	if err != nil {
		return nil, err
	}
	v, err := c.findIn(versions, o)
	if err == nil && v == nil {
		v, err = c.findCompiled(versions, o)
	}
	if err == nil && v == nil { // A sender who may read only some versions learns nothing about the others.
		notFound := fail(codeNoSchema, "Schema not found in the subject '%s'.", c.subject)
		err = cmp.Or(c.require(opDescribe, c.subject), notFound)
	}
	return c.described(v, err)
}

type registered struct {
	ID   int32  `json:"id"`
	GUID string `json:"guid,omitempty"`
}

// existing returns the live version that an offer repeats, or nil.
func (c *call) existing(o *offer) (*version, error) {
	if o.isImport() {
		return nil, nil
	}
	return c.findIn(c.index.versions(c.subject, onlyLive), o)
}

// register responds with the id of the offered schema. It adds a version, unless the subject has that schema already.
func (c *call) register() (any, error) {
	o, err := c.readOffer()
	if err != nil {
		return nil, err
	}
	shifted, err := c.typeAfterMap(o)
	if err != nil {
		return nil, err
	}
	// Serializers register their schemas again at each start. That needs no lock, and works in every mode.
	v, err := c.existing(o)
	if v == nil && err == nil {
		var unlock func()
		if unlock, err = c.lock(); err != nil {
			return nil, err
		}
		defer unlock()
		if len(o.References) > 0 { // They may have been deleted or replaced in the meantime.
			o, err = c.readOffer()
		}
		if err == nil {
			v, err = c.existing(o)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case v != nil:
		c.warnOfTypeAfterMap(v.number, shifted)
		return registered{v.id, v.extra().guid}, nil
	}
	at, err := c.placeFor(o)
	if err != nil {
		return nil, err
	}
	if v := c.index.version(c.subject, at.Version); v != nil { // An import may be repeated.
		guid, err := c.addGUID(v, o.GUID)
		return registered{at.ID, guid}, err
	}
	if err := c.add(at, o); err != nil {
		return nil, err
	}
	c.warnOfTypeAfterMap(at.Version, shifted)
	return registered{at.ID, o.GUID}, nil
}

// checkSubjectName checks a name that is about to be stored.
func checkSubjectName(name string) error {
	malformed := len(name) > subjectBytesMax || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl)
	reserved := slices.Contains([]string{"__GLOBAL", "__EMPTY", "*", ".", ".."}, name)
	if malformed || reserved {
		return fail(codeInvalidSubject, "The subject %.100q is invalid: it is reserved, exceeds %d bytes, or has control characters.", name, subjectBytesMax)
	}
	return nil
}

// placeFor checks a schema that the subject lacks, and returns its id and its version. The caller must hold the lock.
func (c *call) placeFor(o *offer) (at place, err error) {
	if err := cmp.Or(checkSubjectName(c.subject), c.checkWritable()); err != nil {
		return at, err
	}
	at = place{Subject: c.subject, Version: 1}
	if last := c.index.version(c.subject, latest); last != nil {
		at.Version = last.number + 1
	}
	switch importing := c.mode(c.subject) == modeImport; {
	case importing && !o.isImport():
		return at, fail(codeNotPermitted,
			"The subject '%s' is in the mode IMPORT, in which a new schema needs an id.", c.subject)
	case importing:
		return c.placeForImport(o, at)
	case o.isImport():
		return at, fail(codeNotPermitted, "A schema can have a given id only in the mode IMPORT.")
	case o.Version > 0 && o.Version != at.Version:
		return at, fail(codeInvalidSchema, "The version %d is invalid: the next one of the subject is %d.", o.Version, at.Version)
	}
	if err := c.checkRoom(o); err != nil {
		return at, err
	}
	if err := c.inherit(o); err != nil { // It may change the prints, by which findAnywhere goes.
		return at, err
	}
	if err := c.checkNew(o); err != nil {
		return at, err
	}
	same, err := c.findAnywhere(o)
	if err != nil {
		return at, err
	}
	if same != nil {
		at.ID = same.id
		return at, nil
	}
	at.ID, err = c.nextID()
	return at, err
}

// placeForImport is the part of placeFor for a schema with a given id. at has the subject's next version.
func (c *call) placeForImport(o *offer, at place) (place, error) {
	if err := c.requireCluster("An import needs"); err != nil { // It can use up the ids of all subjects.
		return at, err
	}
	if err := c.checkGUID(o); err != nil {
		return at, err
	}
	holder, same, err := c.holder(*o.ID, o.prints)
	if err != nil {
		return at, err
	} else if holder != nil && !same {
		return at, fail(codeNotPermitted, "The id %d already belongs to another schema.", *o.ID)
	}
	at.ID = *o.ID
	isLiveHere := func(v *version) bool { return v.subject == c.subject && onlyLive.has(v) }
	if o.Version > 0 {
		at.Version = o.Version
	} else if v := c.index.firstUse(at.ID, isLiveHere); v != nil {
		at.Version = v.number
	}
	v := c.index.version(c.subject, at.Version)
	if v == nil {
		return at, c.checkRoom(o)
	} else if v.id != at.ID {
		return at, fail(codeNotPermitted, "Version %d of the subject '%s' already has the id %d.", v.number, c.subject, v.id)
	}
	return at, c.refuseDisplaced(v)
}

// inherit gives a schema without metadata that of the latest version. It refuses a subject with rules, because the new
// version would silently lack them, and producers would stop encrypting fields.
func (c *call) inherit(o *offer) (err error) {
	last := &stored{}
	if v := find(c.index.versions(c.subject, onlyLive), latest); v != nil {
		if last, err = c.load(c.ctx, v); err != nil {
			return err
		}
	}
	config := c.config(c.subject)
	if !isBlank(last.RuleSet) || !isBlank(config.DefaultRuleSet) || !isBlank(config.OverrideRuleSet) {
		return fail(codeInvalidRules,
			"The subject '%s' has rules from another registry, which Ottla cannot pass on to a new version.", c.subject)
	}
	var metadata map[string]any
	if o.Metadata != nil || json.Unmarshal(last.Metadata, &metadata) != nil {
		return nil
	}
	properties, _ := metadata["properties"].(map[string]any)
	delete(properties, "confluent:version") // That property describes one version.
	if withoutBlanks(metadata) != nil {
		o.Metadata = encode(metadata)
		o.prints, err = c.fingerprint(&o.content, o.source)
	}
	return err
}

// checkNew checks that a schema is valid, and may follow the versions of the subject.
func (c *call) checkNew(o *offer) error {
	for _, to := range o.References {
		if v := c.index.version(to.Subject, int32(to.Version)); v == nil || v.deleted.Load() {
			return fail(codeInvalidSchema, "Invalid schema: it references version %d of the subject '%s', which is deleted.", to.Version, to.Subject)
		}
	}
	release, err := c.startCheck()
	if err != nil {
		return err
	}
	defer release()
	d, err := c.parseNew(o)
	if err != nil {
		return err
	}
	level := c.config(c.subject).Level
	reasons, err := c.incompatibilities(d, level, c.index.versions(c.subject, onlyLive))
	if len(reasons) > 0 {
		return fail(codeIncompatible, "The schema is incompatible with the subject '%s', whose compatibility level is %s: %s",
			c.subject, level, strings.Join(reasons, "; "))
	}
	return err
}

// checkRoom checks the limits on the number of versions. It precedes the check of compatibility, which takes longer.
func (c *call) checkRoom(o *offer) error {
	used, _ := c.index.totals()
	tooMuchText := used.textBytes+int64(len(o.Schema)) > textBytesMax
	switch {
	case len(c.index.versions(c.subject, everything)) >= subjectVersionsMax:
		return fail(codeNotPermitted, "The subject '%s' has reached the limit of %d versions. Check whether an application registers a schema for each record, and delete versions permanently.", c.subject, subjectVersionsMax)
	case used.versions >= versionsMax || tooMuchText || used.weights >= indexBytesMax:
		return errFull
	}
	return nil
}

// add writes a new version.
func (c *call) add(at place, o *offer) error {
	switch {
	case len(joined(at, withGUID(encode(o.content), o.GUID))) > valueBytesMax:
		return errTooLarge
	case at.ID < 0 || at.Version < 0:
		return fail(codeNotPermitted,
			"The ids of the registry, or the versions of the subject, have reached %d.", math.MaxInt32)
	}
	records, err := c.versionRecords(at, o.content, o.GUID)
	if err != nil {
		return err
	}
	return c.write(records...)
}

var errFull = fail(codeNotPermitted, "The schema registry has reached one of its limits: %d versions, %d MiB of schemas, or %d MiB of memory. Delete versions permanently to make room.",
	versionsMax, textBytesMax>>20, indexBytesMax>>20)

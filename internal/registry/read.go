package registry

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/schema"
)

// byID returns the holder of the id in the path, if the sender may read it.
func (c *call) byID() (*version, error) {
	id, err := strconv.ParseInt(c.argument, 10, 32)
	var holder *version
	if err == nil {
		holder, err = c.holderOf(int32(id))
		if err != nil {
			return nil, err
		}
	}
	if holder == nil {
		// The records that have an id may be copied before its schema.
		if _, highest := c.index.totals(); c.copying && err == nil && id > int64(highest) {
			return nil, fmt.Errorf("the topic %s is being copied from another cluster, and does not have the id %d yet", Topic, id)
		}
		return nil, fail(codeNoSchema, "Schema %.50s not found.", c.argument)
	}
	return holder, c.requireID(holder)
}

// formatted returns the schema of a version in the format that the request asks for.
func (c *call) formatted(v *version) (*stored, error) {
	s, err := c.shown(v)
	switch format := c.query.Get("format"); {
	case err != nil:
		return nil, err
	case format == "resolved" && len(s.References) > 0 && s.Type != "PROTOBUF":
		return nil, unsupported("format=resolved")
	case format != "serialized" || s.Type != "PROTOBUF":
		return s, nil
	}
	source, err := c.resolve(&s.content)
	if err != nil || source.IsDescriptor() {
		return s, err
	}
	text, invalid, err := compute(c.ctx, c.Registry, func() (string, error) {
		d, err := source.Parse(c.ctx)
		if err != nil {
			return "", err
		}
		return d.Descriptor()
	})
	if invalid != nil {
		return nil, fail(codeInvalidSchema, "Schema %d cannot be converted to a descriptor: %v", v.id, invalid)
	}
	if err != nil {
		return nil, err
	}
	return s.withText(text)
}

func (c *call) schemaByID() (any, error) {
	v, err := c.byID()
	if err != nil {
		return nil, err
	}
	s, err := c.formatted(v)
	if err != nil {
		return nil, err
	}
	if c.flag("fetchMaxId") {
		_, highest := c.index.totals()
		return joined(map[string]int32{"maxId": highest}, s.fields), nil
	}
	c.proven = true
	return s.fields, nil
}

func (c *call) schemaByGUID() (any, error) {
	guid := strings.ToLower(c.argument)
	id, found := c.index.idOfGUID(guid)
	if !found {
		return nil, fail(codeNoSchema,
			"Schema %.50s not found. Ottla keeps the GUIDs of another registry, but assigns none.", c.argument)
	}
	if v := c.index.firstUse(id, func(v *version) bool { return v.extra().guid == guid }); v != nil {
		switch displaced, err := c.detectDisplaced(v); {
		case err != nil:
			return nil, err
		case displaced:
			return nil, fail(codeNoSchema, "Schema %.50s not found: its id belongs to another schema.", c.argument)
		}
	}
	c.argument = strconv.Itoa(int(id))
	return c.schemaByID()
}

func (c *call) text(v *version, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	s, err := c.formatted(v)
	if err != nil {
		return nil, err
	}
	return []byte(s.Schema), nil
}

func (c *call) textByID() (any, error)      { return c.text(c.byID()) }
func (c *call) textByVersion() (any, error) { return c.text(c.readableVersion()) }

type subjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// uses returns the visible versions with the id in the path, in order.
func (c *call) uses() (uses []subjectVersion, err error) {
	one, err := c.byID()
	if err != nil {
		return nil, err
	}
	wanted := c.scope()
	for _, v := range c.index.uses(one.id) {
		if !wanted.has(v) || !c.sees(v.subject) {
			continue
		}
		displaced, err := c.detectDisplaced(v)
		if err != nil {
			return nil, err
		}
		if !displaced {
			uses = append(uses, subjectVersion{v.subject, v.number})
		}
	}
	slices.SortFunc(uses, func(a, b subjectVersion) int {
		return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	return uses, nil
}

// list returns a page of the items that find returns, as JSON. Lists are large, so few are built at the same time.
func list[T any](c *call, find func() ([]T, error), render func(T) (any, error)) (any, error) {
	release, err := acquire(c.ctx, c.workers, "busy with other lists")
	if err != nil {
		return nil, err
	}
	defer release()
	items, err := find()
	if err == nil {
		items, err = page(c, items)
	}
	out := []byte("[")
	for i := 0; i < len(items) && err == nil; i++ {
		var value any
		value, err = render(items[i])
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, encode(value)...)
		if len(out) > listBytesMax {
			err = fail(codeNotPermitted, "The list exceeds the limit of %d MiB. Request it in parts, with offset and limit.", listBytesMax>>20)
		}
	}
	return append(out, ']'), err
}

func asItIs[T any](item T) (any, error) { return item, nil }

func (c *call) versionsByID() (any, error) {
	uses, err := c.uses() // It may parse schemas, so it must not run in the slot of the list.
	return list(c, func() ([]subjectVersion, error) { return uses, err }, asItIs)
}

func (c *call) subjectsByID() (any, error) {
	uses, err := c.uses()
	return list(c, func() (names []string, _ error) {
		for _, use := range uses {
			names = append(names, use.Subject)
		}
		return slices.Compact(names), err
	}, asItIs)
}

// visibleSubjects returns the subjects with the requested prefix that the sender may see.
func (c *call) visibleSubjects(s scope) ([]string, error) {
	prefix, err := unqualified(strings.TrimPrefix(c.query.Get("subjectPrefix"), ":*:"))
	return slices.DeleteFunc(c.index.names(prefix, s), func(name string) bool { return !c.sees(name) }), err
}

func (c *call) listSubjects() (any, error) {
	return list(c, func() ([]string, error) { return c.visibleSubjects(c.scope()) }, asItIs)
}

func (c *call) listSchemas() (any, error) {
	return list(c, func() (found []*version, _ error) {
		names, err := c.visibleSubjects(everything)
		for _, name := range names {
			versions := c.index.versions(name, c.scope())
			if c.flag("latestOnly") {
				versions = versions[max(len(versions)-1, 0):]
			}
			found = append(found, versions...)
		}
		return found, err
	}, func(v *version) (any, error) {
		s, err := c.shown(v)
		if err != nil {
			return nil, err
		}
		return json.RawMessage(joined(v.place(), s.fields)), nil
	})
}

// subjectVersions returns versions of the subject in the path. There is at least one.
func (c *call) subjectVersions(s scope) ([]*version, error) {
	versions := c.index.versions(c.subject, s)
	if len(versions) == 0 {
		return nil, noSubject(c.subject)
	}
	return versions, nil
}

func numbersOf(versions []*version) (numbers []int32) {
	for _, v := range versions {
		numbers = append(numbers, v.number)
	}
	return numbers
}

func (c *call) listVersions() (any, error) {
	if _, err := c.subjectVersions(scope{live: true, deleted: c.scope().deleted}); err != nil {
		return nil, err
	}
	return page(c, numbersOf(c.index.versions(c.subject, c.scope())))
}

func noVersion(number int32) error { return fail(codeNoVersion, "Version %d not found.", number) }

// byVersion returns the version in the path.
func (c *call) byVersion(s scope) (*version, error) {
	number, err := c.versionNumber()
	if err != nil {
		return nil, err
	}
	versions, err := c.subjectVersions(s)
	v := find(versions, number)
	if err == nil && v == nil {
		err = noVersion(number)
	}
	return v, err
}

// described returns a version with its schema.
func (c *call) described(v *version, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	s, err := c.formatted(v)
	if err != nil {
		return nil, err
	}
	return joined(v.place(), s.fields), nil
}

func (c *call) schemaByVersion() (any, error) {
	v, err := c.readableVersion()
	if err != nil {
		return nil, err
	}
	// A serializer writes the id of the version that it requests, unless it only resolves a reference.
	number, _ := c.versionNumber()
	wantsOnlyText := number != latest && (c.scope().deleted || len(c.index.referrersOf(v.name())) > 0)
	if !wantsOnlyText {
		err = c.refuseDisplaced(v)
	}
	return c.described(v, err)
}

func (c *call) referencedBy() (any, error) {
	v, err := c.byVersion(everything)
	if err != nil {
		return nil, err
	}
	return list(c, func() (ids []int32, _ error) {
		for _, referrer := range c.index.referrers([]*version{v}) {
			if c.scope().has(referrer) && c.sees(referrer.subject) {
				ids = append(ids, referrer.id)
			}
		}
		slices.Sort(ids)
		return slices.Compact(ids), nil
	}, asItIs)
}

// parse returns the definition of a schema, or else the reason why it is invalid.
func (c *call) parse(source *schema.Source) (d *schema.Definition, invalid, err error) {
	ctx := c.ctx
	return compute(ctx, c.Registry, func() (*schema.Definition, error) { return source.Parse(ctx) })
}

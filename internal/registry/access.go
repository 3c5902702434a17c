package registry

import (
	"cmp"
	"slices"
)

// A user who may read a version may also read the versions that it references, at any depth, because records cannot be
// decoded without them. That grants nothing else of their subjects: no other version, no list, and no setting.

// mayRead reports whether the sender may read a version, which need not exist.
func (c *call) mayRead(name reference) bool {
	if c.readable == nil {
		c.readable = map[reference]bool{}
	}
	if allowed, known := c.readable[name]; known {
		return allowed
	}
	c.readable[name] = false // Another registry may have stored a cycle.
	c.readable[name] = c.sees(name.subject) || slices.ContainsFunc(c.index.referrersOf(name), c.mayReadVersion)
	return c.readable[name]
}

func (c *call) mayReadVersion(v *version) bool {
	if c.mayRead(v.name()) {
		return true
	}
	// Another registry may have stored a reference to the latest version.
	return c.index.version(v.subject, latest) == v && c.mayRead(reference{v.subject, latest})
}

// requireRead returns an error unless the sender may read a version. The error does not reveal whether that exists.
func (c *call) requireRead(name reference) error {
	if c.mayRead(name) {
		return nil
	}
	if v := c.index.version(name.subject, name.number); name.number != latest && v != nil && c.mayReadVersion(v) {
		return nil
	}
	return c.require(opDescribe, name.subject)
}

// readableVersion returns the version in the path, if the sender may read it.
func (c *call) readableVersion() (*version, error) {
	number, _ := c.versionNumber() // No version has the number 0, and byVersion reports the error.
	if err := c.requireRead(reference{c.subject, number}); err != nil {
		return nil, err
	}
	v, err := c.byVersion(c.scope())
	if err == nil && !c.mayReadVersion(v) { // The latest version is soft-deleted, and this is an earlier one.
		err = c.require(opDescribe, c.subject)
	}
	return v, err
}

// readableVersions returns the versions of the subject in the path that the sender may read. There is at least one.
func (c *call) readableVersions() ([]*version, error) {
	if !c.sees(c.subject) {
		isHidden := func(v *version) bool { return !c.mayReadVersion(v) }
		if versions := slices.DeleteFunc(c.index.versions(c.subject, c.scope()), isHidden); len(versions) > 0 {
			return versions, nil
		}
		if err := c.require(opDescribe, c.subject); err != nil {
			return nil, err
		}
	}
	return c.subjectVersions(c.scope())
}

// requireID returns an error unless the sender may read a version that has the schema of an id. If only displaced
// versions remain, the subject that supplied the text decides.
func (c *call) requireID(holder *version) error {
	id := holder.id
	isPlainlyReadable := func(v *version) bool { return v.text == holder.text && c.sees(v.subject) }
	if c.index.firstUse(id, isPlainlyReadable) != nil {
		return nil
	}
	var hidden *version
	for _, v := range c.index.uses(id) {
		readable := c.mayReadVersion(v)
		if !readable && hidden != nil { // One is enough for the denial, and the next check may have to parse.
			continue
		}
		displaced, err := c.detectDisplaced(v)
		if err != nil {
			return err
		}
		if displaced { // It has the id, but not its schema.
			continue
		}
		if readable {
			return nil
		}
		hidden = v
	}
	if c.require(opDescribe, cmp.Or(hidden, holder).subject) != nil {
		return fail(codeForbidden, "Schema %d needs the permission DESCRIBE on the topic of one of its subjects.", id)
	}
	return nil
}

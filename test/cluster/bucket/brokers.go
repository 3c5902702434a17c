package main

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
)

// firstAssignedID is the first broker id that is allocated through the store.
const firstAssignedID = 1001

var states = []string{"stands by", "takes over", "serves", "stops", "left"}

// readBrokers reads the brokers' status objects.
func (c *checker) readBrokers(ctx context.Context) error {
	for object := range c.objects {
		n, _ := parseName(object)
		if n.kind != "b" {
			continue
		}
		text, err := c.store.Get(ctx, object, 0, -1)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the broker left after the listing
		}
		b := broker{}
		if err == nil {
			err = decodeJSON(text, &b, &b.Format, 1)
		}
		switch {
		case err != nil:
		case b.ID != n.n:
			err = faultf("the object describes broker %d", b.ID)
		case !slices.Contains(states, b.State):
			err = faultf("unknown state %q", b.State)
		case b.Process == 0 || b.Beat == 0:
			err = faultf("the process or beat field is missing")
		default:
			c.brokers = append(c.brokers, b)
		}
		if err := c.note(object, err); err != nil {
			return err
		}
	}
	return nil
}

// checkBrokers compares the epochs in the brokers' status objects with the log.
func (c *checker) checkBrokers() {
	slices.SortFunc(c.brokers, func(a, b broker) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.ID, b.ID))
	})
	for i, b := range c.brokers {
		if i > 0 && b.Epoch > 0 && b.Epoch == c.brokers[i-1].Epoch {
			_ = c.note("b", faultf("brokers %d and %d both had epoch %d", c.brokers[i-1].ID, b.ID, b.Epoch))
		}
		for _, served := range b.Volumes {
			if v := c.volumes[served.Number]; v == nil || served.Epoch > v.newest.Epoch {
				_ = c.note("b", faultf("broker %d had epoch %d of volume %d, which is not in its log", b.ID, served.Epoch, served.Number))
			}
		}
		if newest := c.volumes[0].newest; b.Epoch > newest.Epoch {
			_ = c.note("b", faultf("broker %d had epoch %d, but the log ends with epoch %d", b.ID, b.Epoch, newest.Epoch))
		}
	}
}

// secretBytes is the length of the secret with which brokers authenticate each other.
const secretBytes = 32

// checkIDs checks that the allocated broker ids have no gap, since a missing id could be allocated twice. It also
// checks the length of the secret with which brokers authenticate each other.
func (c *checker) checkIDs(ctx context.Context) error {
	if size, there := c.objects["secret"]; there && size != secretBytes {
		_ = c.note("secret", faultf("the secret has %d bytes, want %d", size, secretBytes))
	}
	var given []uint64
	for object := range c.objects {
		n, _ := parseName(object)
		if n.kind != "id" {
			continue
		}
		given = append(given, n.n)
		text, err := c.get(ctx, object, 0, -1)
		if err == nil {
			if _, parseErr := strconv.ParseUint(string(text), 16, 64); parseErr != nil {
				err = faultf("invalid process id %q", text)
			}
		}
		if err := c.note(object, err); err != nil {
			return err
		}
	}
	slices.Sort(given)
	for i, n := range given {
		if want := firstAssignedID + uint64(i); n != want {
			return c.note("id", faultf("broker id %d is allocated, but %d is missing", n, want))
		}
	}
	return nil
}

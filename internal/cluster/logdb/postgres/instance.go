package postgres

import (
	"encoding/binary"
	"errors"
	"time"

	"ottla/internal/cluster/logdb"
)

// This file notices that the URL leads to another server while the former one still runs, as after a change in the DNS.

// moveLogInterval limits the warning about that, because a pooler may alternate between two servers.
const moveLogInterval = time.Minute

// noteInstance receives the time of the server's start, and its current time.
func (c *conn) noteInstance(values [][]byte) error {
	if len(values) != 2 || len(values[0]) != 8 || len(values[1]) != 8 {
		return errors.New("the server has not returned the time of its start")
	}
	now := int64(binary.BigEndian.Uint64(values[1]))
	c.server.Instance = logdb.Instance{
		Timeline: c.server.Timeline,
		Started:  int64(binary.BigEndian.Uint64(values[0])),
		First:    now,
		Last:     now,
		Ahead:    now - time.Now().UnixMilli(),
	}
	return nil
}

// noteNew sets c.elsewhere for a connection that was opened along the given route.
func (db *DB) noteNew(c *conn, r route) {
	last, _ := db.Server()
	// The pool may be there already, because last describes the former server until a request has succeeded.
	c.elsewhere = c.server.Instance.Started != r.started && c.server.Instance.IsOtherThan(last.Instance)
	// A failover closes the connections to the former server, unless a pooler keeps them open.
	samePooler := !c.direct && c.server.Address == r.address
	if c.elsewhere && r.only && !samePooler {
		db.warnOfMove(last, c.server)
	}
}

func (db *DB) warnOfMove(from, to logdb.Server) {
	last := db.moveLogged.Load()
	if last != nil && time.Since(*last) < moveLogInterval {
		return
	}
	db.moveLogged.Store(new(time.Now()))
	db.health.options.Logger.Warn("the address of the database leads to another server, and this broker follows it; the former server may still be running",
		"former", describeInstance(from), "now", describeInstance(to))
}

// describeInstance includes the time of the start, because a proxy gives both servers the same address.
func describeInstance(s logdb.Server) string {
	return s.Address + ", started at " + time.UnixMilli(s.Instance.Started).UTC().Format(time.RFC3339)
}

// Package statelog manages the internal topics that store coordinator state: __consumer_offsets for consumer groups,
// __transaction_state for transactions, and the state topics of share groups.
//
// A partition's log is the source of truth. The cold store holds a compacted view of it: the latest value of each key,
// written in the same batch as a checkpoint of the log position. A Host manages the partitions of a topic as shards,
// and loads each before use by replaying the log after the checkpoint (Replay). Records appended later are applied to
// the view in log order once they are durable (Queue). The view also contains an index of the next deadline of each
// group or transactional id (Due).
//
// The package must not interpret records or decide when to respond to clients. The transaction coordinator responds
// when a record is durable, and the group coordinator when it has been applied to the view.
package statelog

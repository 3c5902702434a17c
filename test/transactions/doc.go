// Package transactions plays scripts of Kafka requests about transactions against a broker. The scripts in testdata are
// recorded from Apache Kafka 4.3.1: what it answered there is what Ottla must answer.
//
// To record again, start a newly formatted Apache Kafka, and have it write its answers into the scripts:
//
//	test/harness/run.sh kafka 4.3.1 DIR 512m transaction.abort.timed.out.transaction.cleanup.interval.ms=1000
//	go test ./test/transactions -kafka $(cat DIR/address) -restart 'H=../harness/run.sh; $H stop DIR && $H resume DIR' -rewrite
//	test/harness/run.sh kill DIR
//
// Without -rewrite the broker's answers are compared with those recorded. Without -kafka, Ottla is started in the process for each
// script. -run 'TestScripts/fencing' takes one script.
//
// With -random 300 in place of -rewrite, and -run TestBesideKafka, both brokers are asked the same at random about 300 transactional ids, for
// a few minutes; -random-seed asks something else.
//
// # The language
//
// A command is one request; its answer follows after "----". For example
//
//	init-producer id=x
//	----
//	ok pid1/0
//
//	produce a:0 pid1/0 seq=0 txn id=x values=(one,two) v=12
//	----
//	a:0 ok offset=0
//
// A producer is written pid1/0, its id and its epoch. Ids of producers, and of group members, are named in the order in which they
// appear; an id in digits stands for itself. A partition is written a:0, with an offset a:0=17. Names of topics, groups and
// transactions get a suffix on the way, different in each run, so that one broker serves many; names that begin with two
// underscores do not. An empty name is empty, and the word null is null where the protocol knows null. v is the version of the
// request; each command has a default, which is that of a client for version 2 of transactions. Other numbers are as in the
// protocol: a timeout is in milliseconds.
//
// An answer that only says "not yet" (see transient) is asked for again for up to a minute. With the word first, the first answer
// is shown whatever it is. After an end-txn that succeeds, the script waits until the markers are written, but for first.
//
//	create-topic a partitions=2      delete-topic a
//	find-coordinator id=x            also group=g
//	init-producer id=x timeout=60000 pid1/0
//	add-partitions id=x pid1/0 a:0 b:0 v=3       from version 4 on also verify, and further transactions one a line
//	add-offsets id=x pid1/0 group=g
//	txn-offset-commit id=x pid1/0 group=g a:0=17 gen=-1 member= instance=null
//	produce a:0 pid1/0 seq=0 txn id=x values=(one,two) acks=-1
//	end-txn id=x pid1/0 commit       or abort
//	write-txn-markers pid1/0 commit a:0 coordinator=0 txn-version=0
//	describe-transactions id=x       list-transactions states=(Ongoing) pids=(pid1) duration=0 pattern=x.*
//	await id=x state=CompleteAbort   asks describe-transactions until it is so
//	describe-producers a:0
//	fetch a:0=17 committed           list-offsets a:0 at=latest committed
//	offset-fetch group=g a:0 stable  offset-commit group=g a:0=17 gen=-1 member=
//	join-group group=g               as its only member, up to a stable group
//	join-consumer-group group=g topic=a              the same in the newer protocol
//	bump id=x epoch=32766            repeats init-producer until the epoch is that
//	api-versions keys=(22,26)        with the levels of transaction.version
//	update-features transaction.version=1 type=2     1 upgrades, 2 is a safe downgrade, 3 an unsafe one
//	sleep 100ms
//	records id=x last=3              the last records of the id in __transaction_state: producer, the ids before and after it, version
//	write-record id=x 900000000001/32766 previous=900000000001 next=-1 state=CompleteCommit version=2 timeout=60000 format=1 a:0
//	restart                          the broker finds records that were written so; Ottla is killed, Apache Kafka needs -restart
//
// A restart raises the epoch of the coordinator that fetch shows. So the script zombies, which has one, is the last.
//
// # Where Ottla answers otherwise
//
//   - It does not ask for patience while a transaction is aborted or completed: the answer waits.
//   - A producer id that Ottla issued a short time ago has provably written nothing to a partition that does not know it. It begins with
//     sequence 0 there, in version 1 of transactions too.
//   - A transaction whose end somebody has written to a partition already, with a later epoch of the coordinator, is completed; Apache
//     Kafka leaves it prepared (the script prepared).
//   - A producer that has missed an answer, and asks for its epoch with InitProducerId, gets the same answer however often it asks, at the
//     last epochs of its id too, and after a restart where the answer was to EndTxn. Apache Kafka answers PRODUCER_FENCED to the second
//     repetition after a change of the id and to the first after a restart, and UNKNOWN_SERVER_ERROR if the answer had the last epoch, 32766.
//   - Where an old client has ended the last transaction, an EndTxn of version 5 with the epoch before is refused. Apache Kafka takes it for a
//     repetition, and answers with an epoch that may be that of another producer.
//   - TxnOffsetCommit with the producer id before the current one is INVALID_PRODUCER_ID_MAPPING; Apache Kafka answers INVALID_PRODUCER_EPOCH if
//     the id has committed offsets of the group's partition before.
package transactions

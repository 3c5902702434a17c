// Package conformance runs scripts of Kafka requests for transactions, share groups and streams groups against a
// broker. The responses in testdata were recorded from Apache Kafka 4.4.0, and Ottla must return the same ones.
//
// To record them again, run the scripts with -rewrite against a newly formatted Apache Kafka:
//
//	test/harness/run.sh kafka 4.4.0 DIR 512m transaction.abort.timed.out.transaction.cleanup.interval.ms=1000
//	go test ./test/protocol/conformance -run TestTransactions -kafka $(cat DIR/address) \
//		-restart 'H=../../harness/run.sh; $H stop DIR && $H resume DIR' -rewrite
//	test/harness/run.sh kill DIR
//
// For -run TestShares, start Kafka with the settings in shareSettings, and omit "$H stop DIR &&", so that it is killed.
// These scripts run concurrently against one broker or cluster, whereas each script for transactions gets a new Ottla.
// Record them on an idle machine: under load, Kafka's group coordinator can learn of a new topic too late.
//
// Without -rewrite, the broker's responses are compared with the recorded ones. Without -kafka, the scripts run
// against an in-process Ottla. -run 'TestTransactions/fencing' selects one script.
//
// With THROUGH=2 in the environment, the scripts run against a cluster of the binary -ottla; see harness.Target.
// Broker 2 then gets every request that needs no coordinator or leader, and names the broker for each of the others.
// With BROKER_SETTINGS=store.volumes=3 too, transactions span the brokers, and requests are split among them.
//
// With -run TestRandomAgainstKafka -random 300 instead of -rewrite, both brokers get the same random requests for 300
// transactional ids. That takes a few minutes. -random-seed selects other requests. TestRandomSharesAgainstKafka does
// the same for share groups. Without -kafka, both tests start their own Apache Kafka.
//
// # The language
//
// A command is one request, and its response follows after "----". For example:
//
//	init-producer id=x
//	----
//	ok pid1/0
//
//	produce a:0 pid1/0 seq=0 txn id=x values=(one,two) v=12
//	----
//	a:0 ok offset=0
//
// A producer is written as its id and its epoch: pid1/0. Producer ids and member ids are numbered in the order in which
// they appear, and a plain number is a literal id. A partition is written a:0, or a:0=17 with an offset.
//
// Topic names, group ids and transactional ids are sent with a suffix that differs in each run, so that many runs can
// share a broker. Empty names, and names that start with two underscores, get no suffix. The word null stands for null
// in nullable fields. v is the request version, and defaults to the one that a client uses with transaction.version 2.
// Other numbers have the units of the protocol, so a timeout is in milliseconds.
//
// A request that gets a transient error (see transient) is retried for up to a minute. After a successful end-txn, the
// script waits until the markers are written. The argument "first" disables both the retries and the wait. With
// until=TEXT, a request is also retried until its response contains the text, and with while=TEXT as long as it does.
//
//	create-topic a partitions=2      delete-topic a
//	find-coordinator id=x            or group=g, or share=KEY
//	init-producer id=x timeout=60000 pid1/0
//	add-partitions id=x pid1/0 a:0 b:0 v=3       version 4 adds verify, and more transactions, one per line
//	add-offsets id=x pid1/0 group=g
//	txn-offset-commit id=x pid1/0 group=g a:0=17 gen=-1 member= instance=null
//	produce a:0 pid1/0 seq=0 txn id=x values=(one,two) acks=-1       also takes count=5 keys=(x,y) age=60000
//	                                 and codec=gzip
//	end-txn id=x pid1/0 commit       or abort
//	write-txn-markers pid1/0 commit a:0 coordinator=0 txn-version=0
//	describe-transactions id=x       list-transactions states=(Ongoing) pids=(pid1) duration=0 pattern=x.*
//	await id=x state=CompleteAbort   repeats describe-transactions until the state is reached
//	describe-producers a:0
//	fetch a:0=17 committed           list-offsets a:0 at=latest committed
//	offset-fetch group=g a:0 stable  offset-commit group=g a:0=17 gen=-1 member=
//	join-group group=g               joins as the only member, and makes the group stable
//	join-consumer-group group=g topic=a              the same with the consumer protocol (KIP-848)
//	bump id=x epoch=32766            repeats init-producer until the epoch is reached
//	api-versions keys=(22,26)        also shows the levels of transaction.version, or of feature=NAME
//	update-features transaction.version=1 type=2     1 upgrades, 2 is a safe downgrade, 3 an unsafe one
//	create-partitions a partitions=3 delete-records a:0=17
//	set-config group=g KEY=VALUE     get-config group=g keys=(KEY)       both also take topic=a
//	list-groups types=(share) states=(empty)     delete-group group=g    offset-delete group=g a:0
//	describe-group group=g           describe-consumer-group group=g
//	repeat times=3                   runs the next lines with $i as 0, 1 and 2, and counts the equal responses
//	sleep 100ms
//	records id=x last=3              shows the id's last records in __transaction_state
//	write-record id=x 900000000001/32766 state=CompleteCommit a:0
//	                                 also takes previous=900000000001 next=-1 version=2 timeout=60000 format=1
//	restart                          makes the broker load such records; kills Ottla, and needs -restart for Kafka
//
// A restart increments the coordinator epoch that fetch shows. The script zombies contains a restart, so it must run
// last.
//
// # Share groups
//
// These commands default to group=g and member=m1, and to the epoch that a correct client would send.
//
//	share-heartbeat topics=(a,b) rack=r epoch=0  topics=none is an empty list
//	describe-share-group operations
//	share-ack a:0=(0-4 accept, 5-7 release reject gap, 8 renew) renew epoch=1
//	share-fetch a:0 forget=(a:1) wait=20000 min-bytes=1 max-bytes=1048576 records=500 batch=500 mode=0
//	                                 also takes the arguments of share-ack; mode 1 is record_limit
//	disconnect                       closes the connection of the member's share session
//	describe-share-offsets a:0       without partitions for all, or with "none" for an empty list
//	share-lag a:0                    the same without start offsets
//	alter-share-offsets a:0=17       delete-share-offsets topics=(a)
//
// The response "acquired=(0-4 #2) gaps=(3)" is the second delivery of five offsets, one of which has no record.
//
// # Streams groups
//
// TestStreams and TestRandomStreamsAgainstKafka need a Kafka 4.4 with streamsSettings. The commands have the defaults
// of those for share groups. A heartbeat reports the member's last tasks, and joins if it has a topology.
//
//	streams-heartbeat topology=(a > r:x c:store, b r:x*3 copartition) topology-epoch=0 timeout=60000
//	                                 also process=p1 instance=i rack=r endpoint=PORT tags=(zone) offsets=(0_1@17)
//	streams-heartbeat active=(0_1) standby=none warmup=none epoch=3 shutdown
//	                                 previous sends the previous epoch, and silent omits the tasks
//	describe-streams-group topology operations description
//	update-topology-description      describe-topic a
//
// Each element of a topology is a subtopology, whose inputs precede ">". r: marks a repartition topic, *3 a partition
// count, c: a changelog, bad: one with an invalid setting, and regex: a pattern. copartition joins the inputs.
// A response shows its tasks if they have changed or with "repeats", and the intervals with "settings".
//
// # Where Ottla responds differently
//
// Lines that start with "ottla: " between a command and "----" hold Ottla's response. The scripts for share groups mark
// each difference in this way, and docs/reference/protocol-differences.md lists them. These are the differences in
// transactions:
//
//   - While a transaction is being aborted or completed, Ottla delays the response instead of returning a retriable
//     error.
//   - If a partition has no state for a recently issued producer id, that producer provably has not written to it. Its
//     first batch must then have sequence 0, even with transaction.version 1.
//   - Ottla completes a transaction even if one of its partitions already contains a marker with a later coordinator
//     epoch. Apache Kafka leaves it prepared (see the script prepared).
//   - A producer that has missed a response can recover its epoch with InitProducerId, and gets the same response to
//     every retry. This also holds at the last epochs of its id and, if it missed an EndTxn response, after a restart.
//     Apache Kafka returns PRODUCER_FENCED to the second retry after a change of the producer id, and to the first
//     retry after a restart. It returns UNKNOWN_SERVER_ERROR if the missed response had the last epoch, 32766.
//   - If an old client ended the last transaction, Ottla rejects an EndTxn of version 5 with the previous epoch. Apache
//     Kafka treats it as a retry, and returns an epoch that may belong to another producer.
//   - TxnOffsetCommit with the previous producer id fails with INVALID_PRODUCER_ID_MAPPING. Apache Kafka returns
//     INVALID_PRODUCER_EPOCH if that id has committed offsets to the group's partition before.
package conformance

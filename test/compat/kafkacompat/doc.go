// Command kafkacompat tests a broker with Kafka's clients, tools and frameworks, and prints a
// matrix of clients and features. `make kafka-compat` runs it against Kalam, and also starts Apache
// Kafka to validate the checks themselves. Any other broker can be specified by its address.
//
// A client is a program that performs one task and exits:
//
//	TASK SERVERS TOPIC [NAME=VALUE ...]
//
// Settings that the task does not specify keep the client's defaults. The tasks are:
//
//	produce    write 100 records: codec=, acks=, idempotent=, create=
//	consume    print count= records from the beginning: isolation=committed
//	group      print what a member of group= reads until a line arrives on standard input, and
//	           commit it: protocol=consumer, commit=explicit
//	lookup     print the first offset of partition 0 at or after time=, as "offset N"
//	admin      create the topic, add partitions, and configure, describe and delete it
//	transact   commit ten records, abort ten and commit ten, with the transactional id=
//
// Each record is printed on one line, with its time in milliseconds, its key and value in quotes,
// and its last header:
//
//	record PARTITION OFFSET TIME "KEY" "VALUE" NAME=VALUE
//
// A client exits with status 0 if it succeeded, and with 3 if its library lacks the feature. The
// command does not rely on the client's report: it reads back what was written. Its own exit status
// is 1 if anything failed.
package main

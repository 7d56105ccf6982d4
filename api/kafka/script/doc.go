// Package script runs scripts of raw Kafka requests against a broker and checks the responses. The
// same scripts, in api/kafka/testdata/scripts, run against Kalam ("make test") and against Apache
// Kafka ("make kafka-scripts"). The package is not part of the server.
//
// A script has one step per line. An indented line continues the previous one, and a line that
// starts with # is a comment.
//
//	topic $t 1 cleanup.policy=compact
//	InitProducerID v4 -> ProducerID=?p ProducerEpoch=0
//	Produce v9 Topic=$t Records={ProducerID=$p FirstSequence=0 Keys=[k l] Values=[a b]}
//	    -> BaseOffset=0
//	Produce v9 Topic=$t Records={ProducerID=$p FirstSequence=5 Keys=k Values=c}
//	    -> Error=OUT_OF_ORDER_SEQUENCE_NUMBER
//	Fetch v12 Topic=$t FetchOffset=0 -> Values=[a b] Offsets=[0 1] HighWatermark=2
//
// # Requests
//
// Requests and fields have the same names as in franz-go's kmsg. A field is looked up at any depth,
// and each list on the path to it gets one element. Nested values can also be written explicitly,
// as in Topics=[{Topic=a Partition=0} {Topic=b Partition=1}], and a path such as
// ForgottenTopics.Topic selects one of several fields with the same name. A value is a word, a
// quoted Go string or null. Timeouts, size limits and Acks have usable defaults. Records takes the
// fields of [Batch].
//
// # Expectations
//
// The fields after "->" are compared with all fields of the same name in the response, in order.
// Error lists the distinct error codes of the response; if it is omitted, the response must contain
// no errors. For Fetch, the fields Keys, Values and Offsets describe the records that a consumer
// with that isolation level receives. Like a client, the runner retries a request that fails with
// an unexpected transient error.
//
// # Variables
//
// Field=?x stores a value from the response, $x or ${x} substitutes it, and $x+1 adds to a number.
// A variable that was never stored expands to a name that is unique to this run of the script.
//
// # Other steps
//
//	topic NAME PARTITIONS [SETTING=VALUE...]  create a topic and wait until it is served
//	until REQUEST -> ...                      repeat the request until the response matches
//	background STEP                           run the step concurrently
//	wait                                      wait for the background steps
//	restart                                   restart the broker
//	kalam: STEP, apache: STEP                 run the step on one broker only; a comment says why
package script

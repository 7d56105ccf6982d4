package errcode

// Code is an error code of the Kafka protocol. It is an alias, so it can be assigned directly to
// the fields of a response.
type Code = int16

// The error codes that Kalam uses, named as in the protocol.
const (
	UnknownServer                Code = -1
	None                         Code = 0
	OffsetOutOfRange             Code = 1
	CorruptMessage               Code = 2
	UnknownTopicOrPartition      Code = 3
	LeaderNotAvailable           Code = 5
	NotLeaderOrFollower          Code = 6
	RequestTimedOut              Code = 7
	MessageTooLarge              Code = 10
	OffsetMetadataTooLarge       Code = 12
	CoordinatorLoadInProgress    Code = 14
	CoordinatorNotAvailable      Code = 15
	NotCoordinator               Code = 16
	InvalidTopic                 Code = 17
	RecordListTooLarge           Code = 18
	InvalidRequiredAcks          Code = 21
	IllegalGeneration            Code = 22
	InconsistentGroupProtocol    Code = 23
	InvalidGroupID               Code = 24
	UnknownMemberID              Code = 25
	InvalidSessionTimeout        Code = 26
	RebalanceInProgress          Code = 27
	TopicAuthorization           Code = 29
	GroupAuthorization           Code = 30
	ClusterAuthorization         Code = 31
	InvalidTimestamp             Code = 32
	UnsupportedMechanism         Code = 33
	IllegalSASLState             Code = 34
	UnsupportedVersion           Code = 35
	TopicAlreadyExists           Code = 36
	InvalidPartitions            Code = 37
	InvalidReplicationFactor     Code = 38
	InvalidConfig                Code = 40
	InvalidRequest               Code = 42
	PolicyViolation              Code = 44
	OutOfOrderSequence           Code = 45
	InvalidProducerEpoch         Code = 47
	InvalidTransactionState      Code = 48
	InvalidProducerMapping       Code = 49
	InvalidTransactionTimeout    Code = 50
	ConcurrentTransactions       Code = 51
	TransactionalIDAuthorization Code = 53
	SecurityDisabled             Code = 54
	OperationNotAttempted        Code = 55
	Storage                      Code = 56
	SASLAuthentication           Code = 58
	NonEmptyGroup                Code = 68
	GroupIDNotFound              Code = 69
	FetchSessionIDNotFound       Code = 70
	InvalidFetchSessionEpoch     Code = 71
	FencedLeaderEpoch            Code = 74
	UnknownLeaderEpoch           Code = 75
	UnsupportedCompression       Code = 76
	MemberIDRequired             Code = 79
	PreferredLeaderNotAvailable  Code = 80
	GroupMaxSizeReached          Code = 81
	FencedInstanceID             Code = 82
	ElectionNotNeeded            Code = 84
	GroupSubscribedToTopic       Code = 86
	InvalidRecord                Code = 87
	UnstableOffsetCommit         Code = 88
	ProducerFenced               Code = 90
	ResourceNotFound             Code = 91
	DuplicateResource            Code = 92
	UnacceptableCredential       Code = 93
	UnknownTopicID               Code = 100
	TransactionalIDNotFound      Code = 105
	FencedMemberEpoch            Code = 110
	UnreleasedInstanceID         Code = 111
	UnsupportedAssignor          Code = 112
	StaleMemberEpoch             Code = 113
	TransactionAbortable         Code = 120
	InvalidRegex                 Code = 128
)

// Since returns code if the request version is at least since, the version that introduced the
// code. Otherwise it returns older.
func Since(version, since int16, code, older Code) Code {
	if version >= since {
		return code
	}
	return older
}

package kafka

// errorCode is an error as the Kafka protocol numbers it.
type errorCode = int16

// The error codes in use, by their names in the protocol.
const (
	errNone                         errorCode = 0
	errUnknownServer                errorCode = -1
	errOffsetOutOfRange             errorCode = 1
	errCorruptMessage               errorCode = 2
	errUnknownTopicOrPartition      errorCode = 3
	errLeaderNotAvailable           errorCode = 5
	errNotLeaderOrFollower          errorCode = 6
	errRequestTimedOut              errorCode = 7
	errMessageTooLarge              errorCode = 10
	errOffsetMetadataTooLarge       errorCode = 12
	errCoordinatorLoadInProgress    errorCode = 14
	errCoordinatorNotAvailable      errorCode = 15
	errNotCoordinator               errorCode = 16
	errInvalidTopic                 errorCode = 17
	errRecordListTooLarge           errorCode = 18
	errInvalidRequiredAcks          errorCode = 21
	errIllegalGeneration            errorCode = 22
	errInconsistentGroupProtocol    errorCode = 23
	errInvalidGroupID               errorCode = 24
	errUnknownMemberID              errorCode = 25
	errInvalidSessionTimeout        errorCode = 26
	errRebalanceInProgress          errorCode = 27
	errTopicAuthorization           errorCode = 29
	errGroupAuthorization           errorCode = 30
	errClusterAuthorization         errorCode = 31
	errUnsupportedMechanism         errorCode = 33
	errIllegalSASLState             errorCode = 34
	errUnsupportedVersion           errorCode = 35
	errInvalidTimestamp             errorCode = 32
	errTopicAlreadyExists           errorCode = 36
	errInvalidPartitions            errorCode = 37
	errInvalidReplicationFactor     errorCode = 38
	errInvalidConfig                errorCode = 40
	errInvalidRequest               errorCode = 42
	errPolicyViolation              errorCode = 44
	errOutOfOrderSequence           errorCode = 45
	errInvalidProducerEpoch         errorCode = 47
	errInvalidTransactionState      errorCode = 48
	errInvalidProducerMapping       errorCode = 49
	errInvalidTransactionTimeout    errorCode = 50
	errConcurrentTransactions       errorCode = 51
	errTransactionalIDAuthorization errorCode = 53
	errSecurityDisabled             errorCode = 54
	errStorage                      errorCode = 56
	errSASLAuthentication           errorCode = 58
	errNonEmptyGroup                errorCode = 68
	errGroupIDNotFound              errorCode = 69
	errFetchSessionIDNotFound       errorCode = 70
	errInvalidFetchSessionEpoch     errorCode = 71
	errFencedLeaderEpoch            errorCode = 74
	errUnknownLeaderEpoch           errorCode = 75
	errOperationNotAttempted        errorCode = 55
	errUnsupportedCompression       errorCode = 76
	errMemberIDRequired             errorCode = 79
	errPreferredLeaderNotAvailable  errorCode = 80
	errGroupMaxSizeReached          errorCode = 81
	errFencedInstanceID             errorCode = 82
	errElectionNotNeeded            errorCode = 84
	errGroupSubscribedToTopic       errorCode = 86
	errUnstableOffsetCommit         errorCode = 88
	errInvalidRecord                errorCode = 87
	errProducerFenced               errorCode = 90
	errResourceNotFound             errorCode = 91
	errDuplicateResource            errorCode = 92
	errUnacceptableCredential       errorCode = 93
	errTransactionalIDNotFound      errorCode = 105
	errUnknownTopicID               errorCode = 100
	errStaleMemberEpoch             errorCode = 113
	errTransactionAbortable         errorCode = 120
	errInvalidRegex                 errorCode = 128
)

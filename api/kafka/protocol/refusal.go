package protocol

import (
	"context"
	"errors"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/query/admin/broker"
)

// FetchRefusal refuses each partition of q. Clients treat an error at the top of the response as one of
// their session, and retry at once. After an incremental request that lists no partition, the client is
// told to send a full one.
func FetchRefusal(q *kmsg.FetchRequest) *kmsg.FetchResponse {
	if q.SessionEpoch > 0 && len(q.Topics) == 0 {
		r := kmsg.NewPtrFetchResponse()
		r.ErrorCode = errcode.FetchSessionIDNotFound
		return r
	}
	r, _ := Refusal(q, errcode.TopicAuthorization).(*kmsg.FetchResponse)
	r.ErrorCode = errcode.None
	for _, t := range r.Topics {
		for i := range t.Partitions {
			t.Partitions[i].HighWatermark, t.Partitions[i].RecordBatches = -1, []byte{}
		}
	}
	return r
}

// Refusal returns a response to q with code in every error field.
func Refusal(q kmsg.Request, code errcode.Code) kmsg.Response {
	r := q.ResponseKind()
	setDefaults(reflect.ValueOf(r))
	enterRefusal(reflect.ValueOf(r).Elem(), reflect.ValueOf(q).Elem(), code)
	return r
}

// AuthorizationCode returns the error code for a caller who lacks the privileges for q.
func AuthorizationCode(q kmsg.Request) errcode.Code {
	switch q := q.(type) {
	case *kmsg.InitProducerIDRequest:
		if q.TransactionalID == nil {
			return errcode.ClusterAuthorization
		}
		return errcode.TransactionalIDAuthorization
	case *kmsg.FindCoordinatorRequest:
		if q.CoordinatorType == TransactionCoordinator {
			return errcode.TransactionalIDAuthorization
		}
		return errcode.GroupAuthorization
	case kmsg.TxnCoordinatorRequest, *kmsg.DescribeTransactionsRequest, *kmsg.ListTransactionsRequest:
		return errcode.TransactionalIDAuthorization
	case kmsg.GroupCoordinatorRequest, *kmsg.ListGroupsRequest, *kmsg.ConsumerGroupDescribeRequest:
		return errcode.GroupAuthorization
	case *kmsg.DescribeClusterRequest, *kmsg.DescribeClientQuotasRequest, *kmsg.DescribeLogDirsRequest, *kmsg.DescribeUserSCRAMCredentialsRequest,
		*kmsg.AlterUserSCRAMCredentialsRequest, *kmsg.ElectLeadersRequest, *kmsg.DescribeACLsRequest, *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest,
		*kmsg.ListConfigResourcesRequest, *kmsg.AlterClientQuotasRequest:
		return errcode.ClusterAuthorization
	}
	return errcode.TopicAuthorization
}

func setDefaults(v reflect.Value) {
	if d, ok := reflect.TypeAssert[interface{ Default() }](v); ok {
		d.Default()
	}
}

// namesOf are the fields by which requests and responses name the same thing.
var namesOf = []string{
	"Topic", "TopicID", "Partition", "Group", "MemberID", "InstanceID", "Key", "TransactionalID", "ResourceType", "ResourceName", "User",
	"Type", "Name",
}

// listsOf are the lists of a request that a list of its response answers, where they have other
// names.
var listsOf = map[string][]string{
	"Coordinators":      {"CoordinatorKeys"},
	"Topics":            {"Topics", "TopicNames"},
	"Results":           {"Creations", "Filters", "Deletions", "Upsertions", "Users"},
	"TransactionStates": {"TransactionalIDs"},
}

// enterRefusal enters the code into r, and into an element of r's lists for each element of the
// same lists in q.
func enterRefusal(r, q reflect.Value, code errcode.Code) {
	if f := r.FieldByName("ErrorCode"); f.IsValid() {
		f.SetInt(int64(code))
	}
	for _, name := range namesOf {
		from := q.FieldByName(name)
		if name == "User" && !from.IsValid() {
			from = q.FieldByName("Name")
		}
		enterName(r.FieldByName(name), from)
	}
	for i := range r.NumField() {
		to := r.Field(i)
		if to.Kind() != reflect.Slice || to.Type().Elem().Kind() != reflect.Struct {
			continue
		}
		from, renamed := listsOf[r.Type().Field(i).Name]
		if !renamed {
			from = []string{r.Type().Field(i).Name}
		}
		for _, name := range from {
			if list := q.FieldByName(name); list.IsValid() && list.Kind() == reflect.Slice {
				to.Set(reflect.AppendSlice(to, refusals(to.Type(), list, code)))
			}
		}
	}
}

// refusals returns a list of the type with the refusal of each element of q.
func refusals(list reflect.Type, q reflect.Value, code errcode.Code) reflect.Value {
	all := reflect.MakeSlice(list, q.Len(), q.Len())
	for i := range q.Len() {
		r := all.Index(i)
		setDefaults(r.Addr())
		if q.Index(i).Kind() == reflect.Struct {
			enterRefusal(r, q.Index(i), code)
			continue
		}
		if f := r.FieldByName("ErrorCode"); f.IsValid() { // the element is the name alone
			f.SetInt(int64(code))
		}
		for _, name := range namesOf {
			if enterName(r.FieldByName(name), q.Index(i)) {
				break
			}
		}
	}
	return all
}

// enterName copies a name, if the response has a place for it.
func enterName(to, from reflect.Value) bool {
	switch {
	case !to.IsValid() || !from.IsValid():
		return false
	case to.Type() == from.Type():
		to.Set(from)
	case to.Kind() == reflect.Pointer && to.Type().Elem() == from.Type():
		to.Set(reflect.New(from.Type()))
		to.Elem().Set(from)
	default:
		return false
	}
	return true
}

// ErrorFields returns the error code and message of a response for err, which may be nil.
func ErrorFields(err error) (errcode.Code, *string) {
	if r, ok := errors.AsType[*errcode.Error](err); ok {
		return r.Fields()
	}
	switch {
	case err == nil:
		return errcode.None, nil
	case errors.Is(err, recordbatch.ErrChecksum):
		return errcode.CorruptMessage, new(err.Error())
	case errors.Is(err, recordbatch.ErrCodec):
		return errcode.UnsupportedCompression, new(err.Error())
	case errors.Is(err, recordbatch.ErrTooLarge):
		return errcode.MessageTooLarge, new(err.Error())
	case errors.Is(err, recordbatch.ErrFormat):
		return errcode.InvalidRecord, new(err.Error())
	case errors.Is(err, broker.ErrTopicSettings):
		return errcode.InvalidConfig, new(problem.As(err).Message)
	}
	if p := problem.As(err); p != nil {
		return codeOfProblem(p), new(p.Message)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return errcode.RequestTimedOut, nil
	}
	return errcode.UnknownServer, nil
}

// codeOfProblem chooses a code on which clients retry if a retry can succeed.
func codeOfProblem(p *problem.Error) errcode.Code {
	if _, elsewhere := log.GroupsElsewhere(p); elsewhere {
		return errcode.NotLeaderOrFollower
	}
	switch p.Code {
	case kafkastate.ProducerFenced:
		return errcode.InvalidProducerEpoch
	case kafkastate.OutOfSequence, kafkastate.DuplicateSequence:
		return errcode.OutOfOrderSequence // clients report DUPLICATE_SEQUENCE_NUMBER as success
	case kafkastate.UnverifiedRetry:
		return errcode.UnknownServer // after OUT_OF_ORDER_SEQUENCE_NUMBER a client may write the batch again
	case kafkastate.OutsideTransaction:
		return errcode.InvalidTransactionState
	case problem.UnknownTable, problem.UnknownNamespace:
		return errcode.UnknownTopicOrPartition
	case problem.DuplicateTable:
		return errcode.TopicAlreadyExists
	case problem.Forbidden:
		return errcode.TopicAuthorization
	case problem.Timeout, problem.Overloaded, problem.VersionConflict, problem.Serialization:
		return errcode.RequestTimedOut
	case problem.ShuttingDown:
		return errcode.NotLeaderOrFollower
	case problem.DiskFull:
		return errcode.Storage
	case problem.BodyTooLarge, problem.NotAtomic, problem.TooExpensive:
		return errcode.MessageTooLarge
	case problem.InvalidDefinition, problem.InvalidValue, problem.BadRequest, problem.Unsupported, problem.OutOfRange, problem.DependentObjects:
		return errcode.InvalidRequest
	default:
		return errcode.UnknownServer
	}
}

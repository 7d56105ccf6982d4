package kafka

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

// handle answers a request if its caller has the key's access and may use the groups and the
// transactional id that it is about, and refuses it otherwise.
func (s *Server) handle(ctx context.Context, k *apiKey, p *peer, q kmsg.Request) (kmsg.Response, error) {
	if identity.Require(ctx, k.access) != nil || !s.mayUseGroups(ctx, q) {
		return s.refuse(p, q)
	}
	ctx, may := s.withID(ctx, transactionalIDOf(q), kmsg.ACLOperationWrite)
	if !may {
		return s.refuse(p, q)
	}
	return k.serve(ctx, p, q)
}

// refuse answers a request whose caller may not make it: with the protocol's error code at the top
// and for everything that the request names, wherever the response has a place for it.
func (s *Server) refuse(p *peer, q kmsg.Request) (kmsg.Response, error) {
	if produce, ok := q.(*kmsg.ProduceRequest); ok && produce.Acks == 0 {
		return nil, errSilentProducer
	}
	if fetch, ok := q.(*kmsg.FetchRequest); ok {
		return fetchRefusal(fetch), nil
	}
	r := refusalWith(q, refusalCode(q))
	switch r := r.(type) {
	case *kmsg.MetadataResponse: // a client that knows no brokers does not go on
		brokers := s.brokers(p)
		r.Brokers, r.ClusterID, r.ControllerID = metadataBrokers(brokers), new(s.o.ClusterID), s.leader(brokers)
	case *kmsg.DescribeLogDirsResponse: // the first versions have an error in each folder alone
		r.Dirs = []kmsg.DescribeLogDirsResponseDir{{ErrorCode: r.ErrorCode}}
	}
	return r, nil
}

// fetchRefusal refuses each partition of q. Clients treat an error at the top of the response as one of
// their session, and retry at once. After an incremental request that lists no partition, the client is
// told to send a full one.
func fetchRefusal(q *kmsg.FetchRequest) *kmsg.FetchResponse {
	if q.SessionEpoch > 0 && len(q.Topics) == 0 {
		r := kmsg.NewPtrFetchResponse()
		r.ErrorCode = errcode.FetchSessionIDNotFound
		return r
	}
	r, _ := refusalWith(q, errcode.TopicAuthorization).(*kmsg.FetchResponse)
	r.ErrorCode = errcode.None
	for _, t := range r.Topics {
		for i := range t.Partitions {
			t.Partitions[i].HighWatermark, t.Partitions[i].RecordBatches = -1, []byte{}
		}
	}
	return r
}

// refusalWith returns the response to q that has the code wherever it has a place for one.
func refusalWith(q kmsg.Request, code errcode.Code) kmsg.Response {
	r := q.ResponseKind()
	setDefaults(reflect.ValueOf(r))
	enterRefusal(reflect.ValueOf(r).Elem(), reflect.ValueOf(q).Elem(), code)
	return r
}

// refusalCode returns the error that says what the caller of a request lacks a right on.
func refusalCode(q kmsg.Request) errcode.Code {
	switch q := q.(type) {
	case *kmsg.InitProducerIDRequest:
		if q.TransactionalID == nil {
			return errcode.ClusterAuthorization
		}
		return errcode.TransactionalIDAuthorization
	case *kmsg.FindCoordinatorRequest:
		if q.CoordinatorType == coordinatorTransaction {
			return errcode.TransactionalIDAuthorization
		}
		return errcode.GroupAuthorization
	case kmsg.TxnCoordinatorRequest, *kmsg.DescribeTransactionsRequest, *kmsg.ListTransactionsRequest:
		return errcode.TransactionalIDAuthorization
	case kmsg.GroupCoordinatorRequest, *kmsg.ListGroupsRequest, *kmsg.ConsumerGroupDescribeRequest:
		return errcode.GroupAuthorization
	case *kmsg.DescribeClusterRequest, *kmsg.DescribeClientQuotasRequest, *kmsg.DescribeLogDirsRequest, *kmsg.DescribeUserSCRAMCredentialsRequest,
		*kmsg.AlterUserSCRAMCredentialsRequest, *kmsg.ElectLeadersRequest, *kmsg.DescribeACLsRequest, *kmsg.CreateACLsRequest, *kmsg.DeleteACLsRequest:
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

package kafka

import "kalamlog.dev/kalam/internal/security/identity"

// newRegistry lists the supported API keys in ascending order. Each has a name, a range of versions,
// the required privileges, a handler, and the layout of its body (see protocol.Layout).
func newRegistry(s *Server) (*registry, error) {
	const read, write = identity.Consume, identity.Insert | identity.Produce
	r := &registry{byCode: make(map[int16]*apiKey)}
	// Versions below 3 are advertised for librdkafka's sake, which does not compress without them.
	r.add("Produce", 0, 12, write, withPeer(s.serveProduce),
		"v3:nstr i16 i32 (str (i32 nbytes))")
	// Versions above 12 name topics by id.
	r.add("Fetch", 4, 12, read, withPeer(s.serveFetch),
		"i32 i32 i32 v3:i32 v4:i8 v7:i32 v7:i32 (str (i32 v9:i32 i64 v12:i32 v5:i64 i32)) v7:(str [i32]) v11:str !1")
	r.add("ListOffsets", 1, 7, read, direct(s.offsets.ListOffsets),
		"i32 v2:i8 (str (i32 v4:i32 i64 v0-0:i32))")
	r.add("Metadata", 0, 12, read|write|identity.Create, withAddress(s.admin.Metadata),
		"(v10:uuid v0-9:str v10:nstr) v4:bool v8-10:bool v8:bool")
	// Version 9 is used by the consumer protocol, in which the generation is the member epoch.
	r.add("OffsetCommit", 2, 9, read, withPeer(s.serveOffsetCommit),
		"str v1:i32 v1:str v7:nstr v2-4:i64 (str (i32 i64 v1-1:i64 v6:i32 nstr))")
	r.add("OffsetFetch", 1, 9, read, direct(s.groups.OffsetFetch),
		"v0-7:str v0-7:(str [i32]) v8:(str v9:nstr v9:i32 (str [i32])) v7:bool")
	r.add("FindCoordinator", 0, 4, read|write, withAddress(s.admin.FindCoordinator),
		"v0-3:str v1:i8 v4:[str]")
	r.add("JoinGroup", 0, 9, read, withClient(s.groups.Join),
		"str i32 v1:i32 str v5:nstr str (str bytes) v8:nstr")
	r.add("Heartbeat", 0, 4, read, direct(s.groups.Heartbeat),
		"str i32 str v3:nstr")
	r.add("LeaveGroup", 0, 5, read, direct(s.groups.Leave),
		"str v0-2:str v3:(str nstr v5:nstr)")
	r.add("SyncGroup", 0, 5, read, direct(s.groups.Sync),
		"str i32 str v3:nstr v5:nstr v5:nstr (str bytes)")
	r.add("DescribeGroups", 0, 6, read|identity.Monitor, direct(s.admin.DescribeGroups),
		"[str] v3:bool")
	r.add("ListGroups", 0, 5, read|identity.Monitor, direct(s.admin.ListGroups),
		"v4:[str] v5:[str]")
	// Version 0, in which the credentials would follow without a header, is advertised because
	// librdkafka asks for it before it uses version 1. It is refused.
	r.add("SaslHandshake", 0, 1, identity.Public, withPeer(s.serveSASLHandshake),
		"str")
	// Clients ask before they sign in.
	r.add("ApiVersions", 0, 4, identity.Public, withPeer(s.serveAPIVersions),
		"v3:str v3:str")
	r.add("CreateTopics", 0, 7, identity.Create, direct(s.admin.CreateTopics),
		"(str i32 i16 (i32 [i32]) (str nstr)) i32 v1:bool")
	r.add("DeleteTopics", 0, 6, identity.Own, direct(s.admin.DeleteTopics),
		"v0-5:[str] v6:(nstr uuid) i32")
	r.add("DeleteRecords", 0, 2, identity.Own, direct(s.admin.DeleteRecords),
		"(str (i32 i64)) i32")
	r.add("InitProducerId", 0, 5, write, direct(s.produce.InitProducerID),
		"nstr i32 v3:i64 v3:i16")
	r.add("OffsetForLeaderEpoch", 2, 4, read, direct(s.offsets.OffsetForLeaderEpoch),
		"v3:i32 (str (i32 v2:i32 i32))")
	r.add("AddPartitionsToTxn", 0, 3, write, direct(s.produce.AddPartitionsToTxn),
		"str i64 i16 (str [i32])")
	r.add("AddOffsetsToTxn", 0, 4, read, direct(s.transactions.AddOffsets),
		"str i64 i16 str")
	r.add("EndTxn", 0, 5, write, direct(s.transactions.End),
		"str i64 i16 bool")
	r.add("TxnOffsetCommit", 0, 5, read, direct(s.transactions.CommitOffsets),
		"str str i64 i16 v3:i32 v3:str v3:nstr (str (i32 i64 v2:i32 nstr))")
	r.add("DescribeAcls", 0, 3, identity.Connect, direct(s.security.DescribeACLs),
		"i8 nstr v1:i8 nstr nstr i8 i8")
	r.add("CreateAcls", 0, 3, identity.Own, direct(s.security.CreateACLs),
		"(i8 str v1:i8 str str i8 i8)")
	r.add("DeleteAcls", 0, 3, identity.Own, direct(s.security.DeleteACLs),
		"(i8 nstr v1:i8 nstr nstr i8 i8)")
	r.add("DescribeConfigs", 0, 4, read|write|identity.Own, withAddress(s.admin.DescribeConfigs),
		"(i8 str [str]) v1:bool v3:bool")
	r.add("AlterConfigs", 0, 2, identity.Own, direct(s.admin.AlterConfigs),
		"(i8 str (str nstr)) bool")
	// Older versions have no place for the error of a caller who may not ask.
	r.add("DescribeLogDirs", 3, 4, read|write|identity.Monitor, direct(s.admin.DescribeLogDirs),
		"(str [i32])")
	r.add("SaslAuthenticate", 0, 2, identity.Public, withPeer(s.serveSASLAuthenticate),
		"bytes")
	r.add("CreatePartitions", 0, 3, identity.Own, direct(s.admin.CreatePartitions),
		"(str i32 ([i32])) i32 bool")
	r.add("DeleteGroups", 0, 2, read, direct(s.admin.DeleteGroups),
		"[str]")
	r.add("ElectLeaders", 1, 2, identity.Admin, withAddress(s.admin.ElectLeaders),
		"i8 (str [i32]) i32")
	r.add("IncrementalAlterConfigs", 0, 1, identity.Own, direct(s.admin.IncrementalAlterConfigs),
		"(i8 str (str i8 nstr)) bool")
	r.add("ListPartitionReassignments", 0, 0, read|write|identity.Own, direct(s.admin.ListPartitionReassignments),
		"i32 (str [i32])")
	r.add("OffsetDelete", 0, 0, read, direct(s.groups.DeleteOffsets),
		"str (str (i32))")
	r.add("DescribeClientQuotas", 0, 1, identity.Monitor, direct(s.security.DescribeClientQuotas),
		"(str i8 nstr) bool")
	r.add("AlterClientQuotas", 0, 1, identity.Admin, direct(s.security.AlterClientQuotas),
		"((str nstr) (str i64 bool)) bool")
	r.add("DescribeUserScramCredentials", 0, 0, identity.Monitor, withPeer(s.serveDescribeSCRAM),
		"(str)")
	// Users change their own password.
	r.add("AlterUserScramCredentials", 0, 0, identity.Connect, direct(s.security.AlterUserSCRAMCredentials),
		"(str i8) (str i8 i32 bytes bytes)")
	r.add("DescribeQuorum", 0, 2, identity.Monitor, withAddress(s.node.DescribeQuorum),
		"(str (i32))")
	r.add("DescribeCluster", 0, 1, read|write|identity.Create|identity.Monitor, withAddress(s.node.DescribeCluster),
		"bool v1:i8")
	r.add("DescribeProducers", 0, 0, read, direct(s.admin.DescribeProducers),
		"(str [i32])")
	r.add("DescribeTransactions", 0, 0, write|identity.Monitor, direct(s.admin.DescribeTransactions),
		"[str]")
	r.add("ListTransactions", 0, 2, write|identity.Monitor, direct(s.admin.ListTransactions),
		"[str] [i64] v1:i64 v2:nstr")
	// Clients use the consumer protocol from version 1, in which they choose their own member IDs.
	r.add("ConsumerGroupHeartbeat", 0, 1, read, withClient(s.groups.ConsumerHeartbeat),
		"str str i32 nstr nstr i32 [str] v1:nstr nstr (uuid [i32])")
	r.add("ConsumerGroupDescribe", 0, 1, read|identity.Monitor, direct(s.admin.ConsumerGroupDescribe),
		"[str] bool")
	r.add("ListConfigResources", 0, 1, read|write|identity.Own, withAddress(s.admin.ListConfigResources),
		"v1:[i8]")
	return r, r.err
}

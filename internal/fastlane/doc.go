// Package fastlane serves short requests in front of an http.Server.
//
// To detect client disconnects, net/http starts and stops a goroutine for each request. For a
// request that takes microseconds, this is a significant part of the cost, and it wakes a second
// processor that a client on the same machine may need. This package starts to monitor the client
// only when a request takes long. In six paired runs on 2 cores, it reduced a key read from 0.17 ms
// to 0.14 ms (median of the medians) and a durable write from 0.60 ms to 0.48 ms, and it raised the
// throughput of 64 clients from 9,000 to 12,200 rows per second. Without it, writes miss their
// performance target. This is the reason for having a second HTTP reader.
//
// The two readers have little room to disagree. This package serves only requests that cannot be
// interpreted in more than one way (see plain). It parses them with http.ReadRequest from net/http.
// When any other request arrives, the connection is handed over permanently to the http.Server,
// together with the bytes already read. TLS connections are also handed over, because TLS costs
// more than this package saves. FuzzAnswersAsTheServerDoes compares the responses of both readers.
package fastlane

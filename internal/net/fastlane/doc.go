// Package fastlane serves short requests in front of an http.Server.
//
// To detect client disconnects, net/http starts and stops a goroutine for each request. For a
// request that takes microseconds, this is a significant part of the cost, and it wakes a second
// processor that a client on the same machine may need. This package starts to monitor the client
// only when a request takes long. docs/internals/extending.md lists the measured gain.
//
// The two readers have little room to disagree. This package serves only requests that cannot be
// interpreted in more than one way (see plain). It parses them with http.ReadRequest from net/http.
// When any other request arrives, the connection is handed over permanently to the http.Server,
// together with the bytes already read. TLS connections are also handed over, because TLS costs
// more than this package saves. FuzzAnswersAsTheServerDoes compares the responses of both readers.
package fastlane

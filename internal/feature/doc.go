// Package feature defines feature versions, by which nodes of different releases run in one cluster.
//
// A feature version stands for what its release adds to the log, the state or the calls between
// nodes. Each node supports a [Range] of versions. The cluster has one version, which is replicated
// and rises only when all members support the higher one. Code that proposes something new first
// calls [State.Require], so no node receives an entry that it cannot apply.
package feature

/// Assigns each Raft group to an event loop.
package enum Placement {
    package static func loop(of groupID: UInt64, of loops: Int) -> Int {
        Int(groupID % UInt64(loops))
    }
}

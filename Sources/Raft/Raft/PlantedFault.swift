#if CHRONIK_PLANT
/// Deliberate bugs that exist only in builds with `CHRONIK_PLANT`.
///
/// They show that the simulator detects such bugs. One is enabled at a time, for the whole process.
package enum PlantedFault: Sendable {
    /// A leader commits an entry of an earlier term by counting its replicas.
    case commitOfOldTerm
    /// Every append truncates the log after the append's last entry.
    case staleAppendTruncates
    /// A new leader serves reads before it has committed in its term.
    case readBeforeNoOp
    /// Half of the voters make a majority.
    case quorumOffByOne

    // Set once, before the first node is made.
    nonisolated(unsafe) package static var inForce: PlantedFault?
}
#endif

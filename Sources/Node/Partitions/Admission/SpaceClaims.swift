/// Shares a disk's free space among the snapshots that are being received.
///
/// A transfer yields to those of a higher priority, and to earlier ones of its own.
struct SpaceClaims {
    enum Priority: Comparable {
        /// The replica replaces one that works.
        case move
        /// The partition has fewer working replicas than it should.
        case refill
        /// The group's majority may depend on it.
        case voter
        /// Without the metadata, the node could not delete a topic.
        case metadata
    }

    struct Claim {
        let groupID: UInt64
        let priority: Priority
        /// The bytes that are still to be written.
        var bytes = 0
        /// The bytes of the old log that the installation frees.
        var freedBytes = 0
    }

    /// Why a claim does not fit.
    struct Shortage: Error, Equatable {
        /// 0 if the replica's size is not known yet.
        let needed: Int
        let free: Int
        let headroom: Int
        let claimedByOthers: Int
    }

    /// Oldest first.
    private var claims: [Claim] = []

    func shortage(for claim: Claim, in space: DiskSpace) -> Shortage? {
        let place = claims.firstIndex { $0.groupID == claim.groupID }
        var others = 0
        for (index, other) in claims.enumerated() where index != place {
            let isEarlier = other.priority == claim.priority && index < place ?? .max
            if isEarlier || other.priority > claim.priority { others += other.bytes }
        }
        var headroom =
            switch claim.priority {
            case .move: space.moveHeadroom
            case .refill: space.refillHeadroom
            case .voter, .metadata: 0
            }
        // A transfer that only just fitted must not start over whenever the free space varies.
        if place != nil { headroom /= 2 }
        headroom = max(0, headroom - claim.freedBytes)
        guard space.free - others - headroom < claim.bytes else { return nil }
        return Shortage(
            needed: claim.bytes,
            free: space.free,
            headroom: headroom,
            claimedByOthers: others
        )
    }

    /// Adds the group's claim, or replaces it.
    mutating func grant(_ claim: Claim, in space: DiskSpace) throws(Shortage) {
        if let shortage = shortage(for: claim, in: space) { throw shortage }
        guard let place = claims.firstIndex(where: { $0.groupID == claim.groupID }) else {
            return claims.append(claim)
        }
        claims[place] = claim
    }

    mutating func release(_ groupID: UInt64) { claims.removeAll { $0.groupID == groupID } }
}

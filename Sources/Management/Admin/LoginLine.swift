/// Where a login comes from, and whom it claims to be of.
struct LoginClaim: Hashable, Sendable {
    let host: String
    let user: [UInt8]
}

/// The order in which the logins of an HTTP port have their turns.
///
/// A wrong password keeps its turn while its rejection is delayed, so the turns of an address limit
/// its rate of guesses. When the line is full, the address and then the name with the most logins
/// lose a place. So wrong passwords keep out no other address, and no other name unless each has a
/// name of its own.
struct LoginLine<Request: Sendable>: Sendable {
    static var limit: Int { 48 }
    /// Below ``limit``, so that a full line always has a login that can lose its place.
    static var turns: Int { 32 }
    static var turnsPerHost: Int { 16 }

    private var running: [LoginClaim] = []
    /// The oldest first.
    private var waiting: [(claim: LoginClaim, request: Request)] = []

    /// Adds a request, and returns the one that loses its place for it, which may be itself.
    mutating func join(_ request: Request, as claim: LoginClaim) -> Request? {
        waiting.append((claim, request))
        guard running.count + waiting.count > Self.limit else { return nil }
        var (ofHost, ofClaim): ([String: Int], [LoginClaim: Int]) = ([:], [:])
        for claim in running + waiting.map(\.claim) {
            ofHost[claim.host, default: 0] += 1
            ofClaim[claim, default: 0] += 1
        }
        func weight(_ index: Int) -> (Int, Int, Int) {
            let claim = waiting[index].claim
            return (ofHost[claim.host] ?? 0, ofClaim[claim] ?? 0, index)
        }
        let heaviest = waiting.indices.max { weight($0) < weight($1) }
        return heaviest.map { waiting.remove(at: $0).request }
    }

    /// Begins the oldest turn that may begin; each ``join(_:as:)`` or ``leave(_:)`` allows at most one.
    mutating func takeNext() -> Request? {
        guard running.count < Self.turns else { return nil }
        let index = waiting.firstIndex { next in
            running.count { $0.host == next.claim.host } < Self.turnsPerHost
        }
        guard let index else { return nil }
        let (claim, request) = waiting.remove(at: index)
        running.append(claim)
        return request
    }

    /// Ends a turn.
    mutating func leave(_ claim: LoginClaim) {
        if let index = running.firstIndex(of: claim) { running.remove(at: index) }
    }
}

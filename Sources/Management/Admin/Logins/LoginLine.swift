/// What a login claims, by which the line distinguishes logins.
struct LoginClaim: Hashable, Sendable {
    /// Where a login comes from, and whom it claims to be of.
    struct Source: Hashable, Sendable {
        let host: String
        var user: [UInt8] = []
    }

    let source: Source
    /// A keyed digest of the password or the token.
    var secret: [UInt8] = []
    /// More than one for a request with a large body, which stays in memory while it waits.
    var places = 1
}

/// The order in which the logins of an HTTP port have their turns.
///
/// When the line is full, the address, then the name and then the password with the most logins
/// lose a place. So wrong passwords keep out no other address or name, and a wrong password that is
/// repeated keeps out nobody.
struct LoginLine<Request: Sendable>: Sendable {
    /// Both are below every line's limit, so that a full line has logins that can lose their places.
    static var turns: Int { 32 }
    static var turnsPerHost: Int { 16 }

    private let limit: Int
    private var running: [LoginClaim] = []
    /// The oldest first.
    private var waiting: [(claim: LoginClaim, request: Request)] = []
    private var places = 0

    init(limit: Int) { self.limit = limit }

    /// Adds a request, and returns those that lose their places for it, which may include itself.
    mutating func join(_ request: Request, as claim: LoginClaim) -> [Request] {
        waiting.append((claim, request))
        places += claim.places
        var displaced: [Request] = []
        while places > limit, let index = heaviest {
            places -= waiting[index].claim.places
            displaced.append(waiting.remove(at: index).request)
        }
        return displaced
    }

    /// Begins the oldest turn that may begin; each ``join(_:as:)`` or ``leave(_:)`` allows at most one.
    mutating func takeNext() -> Request? {
        guard running.count < Self.turns else { return nil }
        var turnsOfHost: [String: Int] = [:]
        for claim in running { turnsOfHost[claim.source.host, default: 0] += 1 }
        let index = waiting.firstIndex {
            turnsOfHost[$0.claim.source.host, default: 0] < Self.turnsPerHost
        }
        guard let index else { return nil }
        let (claim, request) = waiting.remove(at: index)
        running.append(claim)
        // A turn cannot be lost, so large bodies that have one must not fill the line.
        places -= claim.places - 1
        return request
    }

    /// Ends a turn.
    mutating func leave(_ claim: LoginClaim) {
        guard let index = running.firstIndex(of: claim) else { return }
        running.remove(at: index)
        places -= 1
        // A place that is never given back would in the end keep out every login.
        precondition(
            !waiting.isEmpty || places == running.count,
            "\(running.count) logins have their turns and none waits, but \(places) places are taken"
        )
    }

    /// The newest waiting login of the address, name and secret that hold the most places.
    private var heaviest: Int? {
        func most<Key: Hashable>(_ indices: [Int], by key: (LoginClaim) -> Key) -> [Int] {
            var weights: [Key: Int] = [:]
            for index in indices {
                weights[key(waiting[index].claim), default: 0] += waiting[index].claim.places
            }
            let highest = weights.values.max()
            return indices.filter { weights[key(waiting[$0].claim)] == highest }
        }
        let ofHost = most(Array(waiting.indices), by: \.source.host)
        return most(most(ofHost, by: \.source), by: \.self).last
    }
}

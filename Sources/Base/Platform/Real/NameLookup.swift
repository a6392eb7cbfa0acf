import Synchronization

/// Resolves one name on its own thread, because a name server may take half a minute to time out.
///
/// Concurrent callers share one result. There is one instance per name that this process connects
/// to.
final class NameLookup: Sendable {
    typealias LookupResult = Result<[SocketNames.Endpoint], NetworkError>

    private static let all = Mutex<[SocketAddress: NameLookup]>([:])

    private let address: SocketAddress
    private let worker = RealWorker(name: "name-lookup", clock: RealClock())
    private let waiting = Mutex<[UnsafeContinuation<LookupResult, Never>]>([])

    private init(_ address: SocketAddress) { self.address = address }

    /// Returns the endpoints of an address; a numeric address needs no lookup.
    static func endpoints(
        of address: SocketAddress
    ) async throws(NetworkError)
        -> [SocketNames.Endpoint]
    {
        if let endpoints = SocketNames.numeric(address) { return endpoints }
        let lookup = all.withLock { all in
            let lookup = all[address] ?? NameLookup(address)
            all[address] = lookup
            return lookup
        }
        return try await withUnsafeContinuation { lookup.ask($0) }.get()
    }

    private func ask(_ asking: UnsafeContinuation<LookupResult, Never>) {
        let isFirst = waiting.withLock { waiting in
            waiting.append(asking)
            return waiting.count == 1
        }
        guard isFirst else { return }
        worker.execute { [self] in
            let result = LookupResult { () throws(NetworkError) in
                try SocketNames.resolve(address)
            }
            let all = waiting.withLock { waiting in
                defer { waiting = [] }
                return waiting
            }
            for asking in all { asking.resume(returning: result) }
        }
    }
}

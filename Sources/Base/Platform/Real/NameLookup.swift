import Synchronization

/// Looks up one name, on a thread of its own: a name server may take half a minute to say nothing.
///
/// Whoever asks while that lasts gets the same answer. There are as many as there are names that
/// this process connects to.
final class NameLookup: Sendable {
    typealias LookupResult = Result<[SocketNames.Endpoint], NetworkError>

    private static let all = Mutex<[SocketAddress: NameLookup]>([:])

    private let address: SocketAddress
    private let worker = RealWorker(name: "name-lookup", clock: RealClock())
    private let waiting = Mutex<[UnsafeContinuation<LookupResult, Never>]>([])

    private init(_ address: SocketAddress) { self.address = address }

    /// Where to connect to; an address in digits is not looked up.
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
            let response = LookupResult { () throws(NetworkError) in
                try SocketNames.resolve(address)
            }
            let all = waiting.withLock { waiting in
                defer { waiting = [] }
                return waiting
            }
            for asking in all { asking.resume(returning: response) }
        }
    }
}

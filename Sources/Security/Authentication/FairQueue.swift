import Platform
import Synchronization

/// Lets a few tasks run at a time, and serves the waiting ones round robin by their clients' addresses.
///
/// Within an address the order is random. Behind a long line of guesses, a client would otherwise time out
/// before its turn, in every attempt.
final class FairQueue: Sendable {
    private struct State {
        var running = 0
        var waiting: [String: [UnsafeContinuation<Void, Never>]] = [:]
        /// The keys of `waiting`, the next one first.
        var hosts: ArraySlice<String> = []
        var generator = SeededGenerator(seed: 0)

        mutating func takeNext() -> UnsafeContinuation<Void, Never>? {
            guard let host = hosts.popFirst(), var line = waiting.removeValue(forKey: host) else {
                return nil
            }
            line.swapAt(generator.below(line.count), line.count - 1)
            let next = line.removeLast()
            if !line.isEmpty {
                waiting[host] = line
                hosts.append(host)
            }
            return next
        }
    }

    private let width: Int
    private let state = Mutex(State())

    init(width: Int) { self.width = width }

    func run<Value>(for host: String, _ body: () async -> Value) async -> Value {
        await withUnsafeContinuation { continuation in
            let mayRun = state.withLock { state in
                guard state.running == width else {
                    state.running += 1
                    return true
                }
                if state.waiting[host] == nil { state.hosts.append(host) }
                state.waiting[host, default: []].append(continuation)
                return false
            }
            if mayRun { continuation.resume() }
        }
        defer { leave() }
        return await body()
    }

    private func leave() {
        let next = state.withLock { state in
            let next = state.takeNext()
            if next == nil { state.running -= 1 }
            return next
        }
        next?.resume()
    }
}

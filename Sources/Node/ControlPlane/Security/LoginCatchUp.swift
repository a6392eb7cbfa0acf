import Authentication
import Platform

/// Catches up with the metadata's leader for the logins that a node is about to refuse.
///
/// Anybody can cause a call, so calls share their queries, and a node sends few of them. A query
/// counts only for the calls that preceded it.
package actor LoginCatchUp: LoopActor, CredentialCatchUp {
    /// The time between the end of one query and the next.
    static let pause = Nanoseconds.milliseconds(50)
    /// How long the first call of a query waits for it.
    static let timeout = Nanoseconds.seconds(1)

    package nonisolated let loop: EventLoop
    /// `nil` on a standalone node, which has every change that it has acknowledged.
    private let metadata: MetadataService?
    /// The waiting calls, by the number of their query.
    private var waiting: [Int: [UnsafeContinuation<Bool, Never>]] = [:]
    /// The number of queries that have begun, and so that of the next.
    private(set) var queries = 0
    private var isAsking = false

    package init(_ metadata: MetadataService, isStandalone: Bool) {
        loop = metadata.loop
        self.metadata = isStandalone ? nil : metadata
    }

    package func catchUp() async -> Bool {
        guard let metadata else { return true }
        return await withUnsafeContinuation { continuation in
            let query = queries
            if waiting[query] == nil {
                _ = loop.schedule(in: Self.timeout) { [weak self] in
                    self?.onLoop { $0.end(query, isCurrent: false) }
                }
            }
            waiting[query, default: []].append(continuation)
            guard !isAsking else { return }
            isAsking = true
            Task(executorPreference: loop) { await self.ask(metadata) }
        }
    }

    private func ask(_ metadata: MetadataService) async {
        while waiting[queries] != nil {
            let query = queries
            queries += 1
            end(query, isCurrent: await metadata.isCurrent())
            await loop.sleep(for: Self.pause)
        }
        isAsking = false
    }

    private func end(_ query: Int, isCurrent: Bool) {
        for call in waiting.removeValue(forKey: query) ?? [] { call.resume(returning: isCurrent) }
    }
}

import Platform

extension CommandContext {
    /// Reads until `isFinal` holds or the timeout expires, and returns the last reading.
    ///
    /// Within that time, a node that is starting or cannot be reached is asked again.
    func poll<Value>(
        milliseconds: Milliseconds,
        _ read: () async throws -> Value,
        until isFinal: (Value) -> Bool = { _ in true }
    ) async throws -> Value {
        let deadline = loop.clock.monotonic + milliseconds.inNanoseconds
        while true {
            let isLast = loop.clock.monotonic >= deadline
            do {
                let value = try await read()
                if isLast || isFinal(value) { return value }
            } catch {
                if isLast || !AdminClient.isTransient(error) { throw error }
            }
            await interrupt.sleep(for: .milliseconds(200), on: loop)
            if interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
        }
    }

    /// Reads after a change until `showsChange` holds, and returns the last reading.
    ///
    /// Kafka's controller acknowledges a change before the brokers, which serve reads, have it.
    func readBack<Value>(
        _ read: () async throws -> Value,
        until showsChange: (Value) -> Bool
    ) async throws -> Value {
        try await poll(milliseconds: target.isChronik ? 0 : 10_000, read, until: showsChange)
    }
}

extension AdminClient {
    /// Repeats a request that the cluster's state refuses (409) or delays, as when it has not yet
    /// fenced a stopped node.
    @discardableResult
    func post(
        _ path: String,
        body: JSONValue? = nil,
        retryingFor milliseconds: Milliseconds,
        _ context: CommandContext
    ) async throws -> AdminDocument {
        let result: Result<AdminDocument, Refusal> = try await context.poll(
            milliseconds: milliseconds
        ) {
            do {
                return .success(try await post(path, body: body))
            } catch let refusal as Refusal where refusal.status == 409 {
                return .failure(refusal)
            }
        } until: {
            (try? $0.get()) != nil
        }
        return try result.get()
    }
}

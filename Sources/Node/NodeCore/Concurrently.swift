import Platform

extension EventLoop {
    /// Runs `body` in one task per element on this loop; the results are in the elements' order.
    package func mapInTasks<Element: Sendable, Value: Sendable>(
        _ elements: [Element],
        _ body: @escaping @Sendable (Element) async -> Value
    ) async -> [Value] {
        let tasks = elements.map { element in
            Task(executorPreference: self) { await body(element) }
        }
        var values: [Value] = []
        for task in tasks { values.append(await task.value) }
        return values
    }
}

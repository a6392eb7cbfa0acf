import Platform

/// How often each workaround was applied.
struct WorkaroundMetrics: Sendable {
    let forwardedRequests: Counter
    let closedOffsetFetches: Counter
    let heldLookups: Counter
    let heldFirstLookups: Counter
    let heldTransactionLookups: Counter
    let closedTransactions: Counter
    let listedNodes: Counter
    let replacedControllers: Counter
    let repeatedAssignments: Counter

    init(in registry: MetricsRegistry) {
        func counter(_ workaround: String) -> Counter {
            registry.counter(
                "chronik_client_workarounds_total",
                "Responses that avoided a known bug of a client library.",
                labels: ["workaround": workaround]
            )
        }
        forwardedRequests = counter("request_forwarded")
        closedOffsetFetches = counter("offset_fetch_closed")
        heldLookups = counter("lookup_held")
        heldFirstLookups = counter("first_lookup_held")
        heldTransactionLookups = counter("transaction_lookup_held")
        closedTransactions = counter("transaction_closed")
        listedNodes = counter("stopped_node_listed")
        replacedControllers = counter("controller_replaced")
        repeatedAssignments = counter("assignment_repeated")
    }
}

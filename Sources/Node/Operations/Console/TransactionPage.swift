import Admin
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform

/// The console's list of transactional ids, from ListTransactions and DescribeTransactions.
struct TransactionPage {
    private typealias Listed = (node: NodeID, id: String, state: String)

    let client: ConsoleContext

    func list(_ page: ConsolePage) async throws(ConsoleError) -> JSONValue {
        let lists = await client.concurrently(client.image.brokers.map(\.id)) { [client] node in
            let response = try await client.send(ListTransactionsRequest(), version: 0, to: node)
            try ConsoleError.check(response.errorCode)
            return response.transactionStates
        }
        var missing: Set<NodeID> = []
        for case (let node, .failure(let error)) in lists {
            if error.status == 403 { throw error }
            missing.insert(node)
        }
        let (total, selected) = await client.worker.run {
            let all = lists.flatMap { node, result -> [Listed] in
                ((try? result.get()) ?? []).map { (node, $0.transactionalId, $0.transactionState) }
            }
            let matching = all.filter { page.matches($0.id) }.distinct(by: \.id).sorted {
                $0.id < $1.id
            }
            return (matching.count, page.select(matching) { Self.isOpen($0.state) ? 0 : 1 })
        }
        let byNode = Array(Dictionary(grouping: selected, by: \.node))
        let described = await client.concurrently(byNode) { [client] node, listed in
            var request = DescribeTransactionsRequest()
            request.transactionalIds = listed.map(\.id)
            return try await client.send(request, version: 0, to: node).transactionStates
        }
        for case (let asked, .failure) in described { missing.insert(asked.key) }
        return await client.worker.run { [missing] in
            // An id that has expired or moved since the list has an error.
            let responses = described.compactMap { try? $0.result.get() }
            let found = responses.joined().filter { $0.errorCode == 0 }
            let byID = Dictionary(found.map { ($0.transactionalId, $0) }) { first, _ in first }
            let rows = selected.compactMap { listed in
                byID[listed.id].map { Self.json($0, on: listed.node) }
            }
            return .object([
                "total": .integer(total), "transactions": .array(rows),
                "missing_nodes": .nodes(missing.sorted()),
            ])
        }
    }

    private static func isOpen(_ state: String) -> Bool {
        state == "Ongoing" || state.hasPrefix("Prepare")
    }

    private static func json(
        _ entry: DescribeTransactionsResponse.TransactionState,
        on node: NodeID
    ) -> JSONValue {
        let start = entry.transactionStartTimeMs
        return .object([
            "id": .wire(entry.transactionalId), "state": .wire(entry.transactionState),
            "coordinator": .node(node), "producer_id": .string("\(entry.producerId)"),
            "producer_epoch": .integer(entry.producerEpoch),
            "timeout_ms": .integer(entry.transactionTimeoutMs),
            "start_time_ms": .optional(start < 0 ? nil : start),
            "topics": .array(entry.topics.map { .partitions($0.partitions, of: $0.topic) }),
        ])
    }
}

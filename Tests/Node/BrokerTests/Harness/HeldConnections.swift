import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

extension NodeCluster {
    /// Opens so many connections to a node and leaves them open; returns those that are served.
    func holdConnections(
        _ count: Int,
        to node: NodeID = 1,
        from host: SimulatedPlatform
    ) throws -> [TestClient] {
        let (address, loop) = (machine(node).address, host.loops[0])
        return try (0..<count).compactMap { _ -> TestClient? in
            try perform { _ in
                try await Task(executorPreference: loop) { () -> TestClient? in
                    let client = try await TestClient.open(address, on: loop)
                    let response = try? await client.call(ApiVersionsRequest(), version: 0)
                    return response == nil ? nil : client
                }.value
            }
        }
    }
}

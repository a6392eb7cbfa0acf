import KafkaMessages
import Platform
import TestSupport
import Testing

struct ListConfigResourcesTests {
    @Test func `the resources of the types asked for are listed once`() throws {
        let cluster = try NodeCluster(seed: 57)
        try cluster.createTopic("t", on: [[1]])
        let key = "consumer.session.timeout.ms"
        let set = try ConfigRequestTests.change([key: "50000"], of: 32, "g", in: cluster)
        try #require(set.errorCode == 0)

        func list(_ types: [Int8], version: Int16 = 1) throws -> [String] {
            var request = ListConfigResourcesRequest()
            request.resourceTypes = types
            let response = try cluster.ask(request, version: version)
            guard response.errorCode == 0 else { return ["error \(response.errorCode)"] }
            return response.configResources.map { "\($0.resourceType) \($0.resourceName)" }
        }
        try expectEqual(list([]), ["2 t", "4 1", "4 2", "4 3", "8 1", "8 2", "8 3", "32 g"])
        try expectEqual(list([32, 32, 16]), ["32 g"])
        try expectEqual(list([2, 3]), ["error 35"])
        try expectEqual(list([], version: 0), [])
        let subscribed = try ConfigRequestTests.change(["metrics": "*"], of: 16, "s", in: cluster)
        try #require(subscribed.errorCode == 0)
        try expectEqual(list([16]), ["16 s"])
        try expectEqual(list([], version: 0), ["16 s"])
    }
}

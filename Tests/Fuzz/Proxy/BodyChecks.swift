import Admin
import Bytes
import FuzzDriver
import JSONParsing
import Platform

@testable import HTTPProxy

/// Gives a body to the parser of each route, which takes it or blames the client in valid JSON.
enum BodyChecks {
    static func check(_ bytes: [UInt8]) {
        guard let body = attempt({ try RequestJSON(parsing: bytes) }) else { return }
        for format in RecordFormat.allCases { attempt { try ProduceV2(body, as: format) } }
        attempt { try ProduceV3(body) }
        if let name = attempt({ try ConsumerSettings(body) })?.name {
            let match = try? Route.match("DELETE", ["consumers", "g", "instances", name])
            require(match?.instance == name && !name.contains("/"), "the name \(name)")
        }
        if let request = attempt({ try JobRequest(body) }) { checkForwarded(request) }
        for item in (try? body["receipts"]?.list(atMost: 100, of: "a receipt")) ?? [] {
            guard let receipt = attempt({ try Receipt.parse(item) }) else { continue }
            let again = try? Receipt.parse(json(.string(receipt.text)))
            require(again == receipt, "\(receipt) changes on its way to its leader")
        }
    }

    private static func checkForwarded(_ request: JobRequest) {
        require((1...Int64(JobRequest.maxJobs)).contains(request.maxRecords), "\(request)")
        let again = try? JobRequest(json(request.json))
        // Only the name of an existing topic is forwarded, and that is in ASCII.
        let isPlain = request.topic.utf8.allSatisfy { $0 < 0x80 }
        require(!isPlain || again?.json.text == request.json.text, "\(request) changes")
    }

    private static func json(_ value: JSONValue) throws -> RequestJSON {
        try RequestJSON(parsing: Array(value.text.utf8))
    }

    @discardableResult
    private static func attempt<Value>(_ parse: () throws -> Value) -> Value? {
        do { return try parse() } catch {
            let response = ProxyError(error).response()
            let json = try? ExactJSON(parsing: Array(response.body.utf8), maxDepth: 1)
            require((400..<500).contains(response.status) && json != nil, "\(response)")
            return nil
        }
    }
}

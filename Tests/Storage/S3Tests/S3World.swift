import Bytes
import HTTP
import Platform
import Simulator
import TestSupport
import Testing

@testable import S3

/// A store on a simulated machine whose requests reach a script, and never a network.
final class S3World: HTTPClient, @unchecked Sendable {
    static let keys = [
        "AWS_ACCESS_KEY_ID": "AKIDEXAMPLE", "AWS_SECRET_ACCESS_KEY": "wJalrXUtnFEMI/K7MDENG",
        "AWS_SESSION_TOKEN": "FwoGZXIvYXdzEBYa/session+token==",
    ]

    let simulation = Simulation(seed: 1)
    let platform: SimulatedPlatform
    var requests: [HTTPRequest] = []
    var respond: (HTTPRequest) -> HTTPResponse = { _ in .reply(500) }

    init() { platform = SimulatedPlatform(simulation, host: "node") }

    func store(
        environment: [String: String] = keys,
        _ change: (inout S3Options) -> Void = { _ in }
    ) throws -> S3ObjectStore {
        let settings = try S3Settings.make(environment: environment) {
            $0.endpoint = HTTPURL("http://127.0.0.1:9000")
            change(&$0)
        }
        return S3ObjectStore(settings, http: self, on: platform)
    }

    func send(_ request: HTTPRequest) async throws(HTTPError) -> HTTPResponse {
        requests.append(request)
        await platform.loops[0].sleep(nanoseconds: .milliseconds(1))
        return respond(request)
    }

    func run<T: Sendable>(_ body: @escaping @Sendable () async throws -> T) throws -> T {
        try unwrap(platform.run(for: .seconds(100_000), body)).get()
    }

    /// The error of a call that gets `response`; `nil` if it succeeds.
    func failure<T: Sendable>(
        given response: HTTPResponse,
        _ call: @escaping @Sendable (S3ObjectStore) async throws -> T
    ) throws -> ObjectStoreError? {
        respond = { _ in response }
        let store = try store()
        do {
            _ = try run { try await call(store) }
            return nil
        } catch let error as ObjectStoreError {
            return error
        }
    }
}

extension HTTPResponse {
    static func reply(_ status: Int, _ body: String = "", _ headers: [String: String] = [:]) -> Self
    {
        Self(status: status, headers: headers, body: ByteSlice(body))
    }

    static func error(_ status: Int, _ code: String, _ message: String = "Injected.") -> Self {
        reply(
            status,
            "\n <?xml version=\"1.0\"?><Error><Code>\(code)</Code><Message>\(message)</Message></Error>",
            ["content-type": "application/xml"]
        )
    }
}

extension S3Settings {
    static func make(
        _ url: String = "s3://bucket/logs",
        environment: [String: String] = S3World.keys,
        files: [String: String] = [:],
        _ change: (inout S3Options) -> Void = { _ in }
    ) throws -> S3Settings {
        guard case .s3(let location) = ObjectStoreURL(url) else { throw S3SetupError("no S3 URL") }
        var options = S3Options()
        change(&options)
        return try S3Settings(
            location,
            options,
            timeoutMilliseconds: 1000,
            environment: environment
        ) {
            files[$0]
        }
    }
}

extension ByteSlice {
    var text: String { String(decoding: array, as: UTF8.self) }
}

import TestSupport
import Testing

@testable import Configuration

struct `The settings of the HTTP port` {
    private static let mixed = """
        listeners=OPEN://0.0.0.0:1,SECURED://0.0.0.0:2
        listener.security.protocol.map=OPEN:PLAINTEXT,SECURED:SASL_PLAINTEXT
        schema.registry.addr=0.0.0.0:8081
        http.addr=0.0.0.0:8082

        """

    private func refusal(_ properties: String) -> String {
        do {
            _ = try Parsed(properties: properties)
            return ""
        } catch {
            return "\(error)"
        }
    }

    @Test func `leave it off by default`() throws {
        expectEqual(try Parsed(properties: "").server.proxy.address, AdminAddress.none)
    }

    @Test func `admit anonymous callers only if every listener does`() throws {
        expectTrue(try Parsed(properties: "http.addr=127.0.0.1:1").server.proxyPort.admitsAnonymous)
        let mixed = try Parsed(properties: Self.mixed).server
        expectTrue(mixed.registryPort.admitsAnonymous)
        expectTrue(!mixed.proxyPort.admitsAnonymous)
    }

    @Test func `admit them if the operator says so, with a warning`() throws {
        let parsed = try Parsed(properties: Self.mixed + "http.allow.anonymous=true")
        expectTrue(parsed.server.proxyPort.admitsAnonymous)
        expectEqual(parsed.warnings.count { $0.hasPrefix("http.allow.anonymous lets") }, 1)
    }

    @Test func `refuse a port that is more exposed than the listeners`() {
        expectContains(
            refusal("listeners=PLAINTEXT://127.0.0.1:1\nhttp.addr=0.0.0.0:2"),
            "http.addr is 0.0.0.0:2, where other machines could read and write records"
        )
        expectEqual(refusal("listeners=PLAINTEXT://0.0.0.0:1\nhttp.addr=0.0.0.0:2"), "")
    }

    @Test func `warn of passwords in the clear`() throws {
        let warnings = try Parsed(properties: Self.mixed).warnings
        expectEqual(warnings.count { $0.hasPrefix("http.addr is 0.0.0.0:8082 without TLS") }, 1)
    }

    @Test func `refuse a listener without logins to lend`() {
        expectContains(
            refusal(Self.mixed + "http.login.listeners=OPEN"),
            "http.login.listeners names OPEN"
        )
    }

    @Test func `write origins as browsers send them`() throws {
        let parsed = try Parsed(
            properties: "http.allowed.origins=HTTPS://App.Example:443/, http://localhost:3000,*"
        )
        expectEqual(
            parsed.server.proxy.allowedOrigins,
            ["https://app.example", "http://localhost:3000", "*"]
        )
    }

    @Test(arguments: ["app.example", "https://app.example/page", "https://*.example", "null"])
    func `refuse what is no origin`(_ text: String) {
        expectContains(refusal("http.allowed.origins=\(text)"), "such as https://app.example")
    }

    @Test func `warn if every page may act without a login`() throws {
        func warns(_ lines: String) throws -> Bool {
            try Parsed(properties: lines + "http.allowed.origins=*").warnings.contains {
                $0.hasPrefix("http.allowed.origins has *")
            }
        }
        expectTrue(try warns("http.addr=127.0.0.1:1\n"))
        expectTrue(try !warns(Self.mixed))
    }
}

import TestSupport
import Testing

@testable import Admin

struct `The Host of an admin request` {
    private func status(_ host: String?, allowed: [String] = [], token: String? = nil) -> Int? {
        let routes = AdminRoutes(
            token: token.flatMap(AdminToken.init),
            hosts: AllowedHosts(allowed)
        )
        let request = AdminRequest(method: "GET", path: "/livez", host: host)
        guard case .now(let response) = routes.respond(request) else { return nil }
        return response.status
    }

    @Test(arguments: [
        nil, "", "127.0.0.1", "127.0.0.1:9644", "10.1.2.3:80", "[::1]:9644", "[::1]",
        "[fe80::1%25eth0]:1", "localhost", "LocalHost.:9644", "node.localhost:1",
        "NODE1.example:80",
    ])
    func `addresses, localhost and configured names are served`(_ host: String?) {
        expectEqual(status(host, allowed: ["node1.Example:9644"]), 200)
    }

    @Test(arguments: [
        "page.example", "page.example:9644", "127.0.0.1.page.example", "localhost.page.example:1",
        "notlocalhost", "a.node1.example", "[page.example]", "localhost:1.page.example",
        "1.2.3.4.5",
    ])
    func `other names are refused`(_ host: String) {
        expectEqual(status(host, allowed: ["node1.example"]), 403)
    }

    @Test func `a token or a star lets every name in`() {
        expectEqual(status("page.example", token: "0123456789abcdef"), 200)
        expectEqual(status("page.example", allowed: ["*"]), 200)
    }
}

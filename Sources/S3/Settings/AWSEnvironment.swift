import HTTP
import Platform

/// What the `AWS_*` variables and the selected profile say.
struct AWSEnvironment {
    let profileLocation: ProfileLocation
    /// `nil` if no file has it.
    let profile: Profile?
    let region: String
    private let variables: [String: String]

    init(
        _ environment: [String: String],
        _ options: S3Options,
        readFile: (String) -> String?
    ) throws(S3SetupError) {
        let variables = environment.mapValues(\.trimmed).filter { !$0.value.isEmpty }
        func path(_ variable: String, _ name: String) -> String? {
            let path = variables[variable] ?? "~/.aws/" + name
            return path.hasPrefix("~/") ? variables["HOME"].map { $0 + path.dropFirst() } : path
        }
        self.variables = variables
        profileLocation = ProfileLocation(
            name: options.profile ?? variables["AWS_PROFILE"] ?? "default",
            credentialsFile: path("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
            configFile: path("AWS_CONFIG_FILE", "config")
        )
        profile = Profile(profileLocation, read: readFile)
        let regions = [
            options.region, variables["AWS_REGION"], variables["AWS_DEFAULT_REGION"],
            profile?["region"],
        ]
        region = regions.compactMap { $0 }.first ?? "us-east-1"
        guard S3Options.isRegion(region) else {
            throw S3SetupError(
                "the region of AWS_REGION, AWS_DEFAULT_REGION or the profile is no name such as "
                    + "eu-west-1; correct it, or set object.store.region"
            )
        }
    }

    /// An empty variable is not set.
    subscript(name: String) -> String? { variables[name] }

    func url(_ name: String, allowsQuery: Bool = false) throws(S3SetupError) -> HTTPURL? {
        try Self.url(variables[name], named: name, allowsQuery: allowsQuery)
    }

    /// The endpoint that AWS's tools are configured to use in place of the default.
    func endpoint(of service: String) throws(S3SetupError) -> HTTPURL? {
        for name in ["AWS_ENDPOINT_URL_" + service.uppercased(), "AWS_ENDPOINT_URL"] {
            if let url = try url(name) { return url }
        }
        return try Self.url(profile?["endpoint_url"], named: "the profile's endpoint_url")
    }

    func defaultEndpoint(of service: String) -> HTTPURL {
        let domain = region.hasPrefix("cn-") ? "amazonaws.com.cn" : "amazonaws.com"
        return HTTPURL(isSecure: true, host: "\(service).\(region).\(domain)")
    }

    private static func url(
        _ text: String?,
        named name: String,
        allowsQuery: Bool = false
    ) throws(S3SetupError) -> HTTPURL? {
        guard let text else { return nil }
        guard let url = HTTPURL(text, allowsQuery: allowsQuery) else {
            throw S3SetupError("\(name) is invalid; expected \(HTTPURL.expected)")
        }
        return url
    }
}

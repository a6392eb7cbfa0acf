import HTTP
import Platform

/// The configuration from the `AWS_*` variables and the selected profile.
struct AWSEnvironment {
    /// The domains of AWS's other partitions, by the prefix of their regions.
    private static let domains: [(prefix: String, plain: String, dualStack: String)] = [
        ("cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"),
        ("eusc-", "amazonaws.eu", "api.amazonwebservices.eu"),
        ("us-iso-", "c2s.ic.gov", "api.aws.ic.gov"),
        ("us-isob-", "sc2s.sgov.gov", "api.aws.scloud"),
        ("eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"),
        ("us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"),
    ]

    let profileLocation: ProfileLocation
    /// The selected profile and those that `source_profile` leads to, as far as a file has them.
    let profiles: [String: Profile]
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
        var (location, found) = (profileLocation, [String: Profile]())
        while found[location.name] == nil, let profile = Profile(location, read: readFile) {
            found[location.name] = profile
            location.name = profile["source_profile"] ?? location.name
        }
        profiles = found
        let regions = [
            options.region, variables["AWS_REGION"], variables["AWS_DEFAULT_REGION"],
            found[profileLocation.name]?["region"],
        ]
        region = regions.compactMap { $0 }.first ?? "us-east-1"
        guard S3Options.isRegion(region) else {
            throw S3SetupError(
                "the region of AWS_REGION, AWS_DEFAULT_REGION or the profile is not a name such as "
                    + "eu-west-1; correct it, or set object.store.region"
            )
        }
    }

    /// `nil` if no file has the selected profile.
    var profile: Profile? { profiles[profileLocation.name] }

    /// The value of a variable; an empty variable counts as not set.
    subscript(name: String) -> String? { variables[name] }

    func url(_ name: String, allowsQuery: Bool = false) throws(S3SetupError) -> HTTPURL? {
        try Self.url(variables[name], named: name, allowsQuery: allowsQuery)
    }

    /// The endpoint that AWS's tools are configured to use in place of the default.
    func endpoint(of service: String) throws(S3SetupError) -> HTTPURL? {
        if flag("ignore_configured_endpoint_urls") { return nil }
        for name in ["AWS_ENDPOINT_URL_" + service.uppercased(), "AWS_ENDPOINT_URL"] {
            if let url = try url(name) { return url }
        }
        if let name = profile?["services"] {
            guard let services = profile?.services else {
                throw S3SetupError(
                    "the profile \(profileLocation.name) names [services \(name)], which its "
                        + "config file lacks; add it, or set object.store.endpoint"
                )
            }
            if let text = services[service + ".endpoint_url"] {
                return try Self.url(text, named: "the endpoint_url in [services \(name)]")
            }
        }
        return try Self.url(profile?["endpoint_url"], named: "the profile's endpoint_url")
    }

    func defaultEndpoint(of service: String) -> HTTPURL {
        let domains = Self.domains.first { region.hasPrefix($0.prefix) }
        let isDualStack = flag("use_dualstack_endpoint", of: service)
        // GovCloud's ordinary endpoint of STS is its FIPS endpoint.
        let isAlwaysFIPS = service == "sts" && region.hasPrefix("us-gov-") && !isDualStack
        var name = service + (flag("use_fips_endpoint") && !isAlwaysFIPS ? "-fips" : "")
        var domain = domains?.plain ?? "amazonaws.com"
        if isDualStack && service == "s3" {
            name += ".dualstack"
        } else if isDualStack {
            domain = domains?.dualStack ?? "api.aws"
        }
        return HTTPURL(isSecure: true, host: "\(name).\(region).\(domain)")
    }

    /// Reads a flag from the profile's values for a service, else from the key's variable, else
    /// from the profile.
    private func flag(_ key: String, of service: String? = nil) -> Bool {
        let own = service.flatMap { profile?["\($0).\(key)"] }
        let text = own ?? variables["AWS_" + key.uppercased()] ?? profile?[key]
        return text?.lowercased() == "true"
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

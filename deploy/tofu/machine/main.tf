# The cloud-init file of one machine of a fleet, on any cloud. It holds no secret.

variable "cloud" {
  description = "The cloud, as --spot-notice names it."
  type        = string
}

variable "cloud_script" {
  description = "Shell functions that reach the cloud: see prepare.sh."
  type        = string
}

variable "settings" {
  description = "What those functions read with 'setting NAME'."
  type        = map(string)
}

variable "binary_sha256" {
  description = "The SHA-256 of the shoal binary, in hex."
  type        = string

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.binary_sha256))
    error_message = "Give the 64 hex digits that sha256sum prints."
  }
}

variable "options" {
  description = "Further arguments of 'shoal up'."
  type        = list(string)

  validation {
    condition     = alltrue([for option in var.options : can(regex("^[^\\s'\"\\\\]+$", option))])
    error_message = "An argument has no spaces, quotes or backslashes: give an option and its value as two."
  }
}

variable "guest" {
  description = "Whether the machine only computes. The functions of cloud_script list the members, not the guests."
  type        = bool
  default     = false
}

variable "environment" {
  description = "Variables for the peer. They are no secrets, and have no spaces."
  type        = map(string)
  default     = {}
}

locals {
  settings = merge(var.settings, {
    cloud         = var.cloud
    binary_sha256 = var.binary_sha256
    options       = join(" ", var.options)
    role          = var.guest ? "guest" : "member"
    environment   = join("\n", [for name, value in var.environment : "${name}=${value}"])
  })

  files = {
    "/etc/shoal/fleet.json"                          = jsonencode(local.settings)
    "/etc/systemd/system/shoal.service"              = file("${path.module}/../../shoal.service")
    "/etc/systemd/system/shoal.service.d/fleet.conf" = file("${path.module}/fleet.conf")
    "/usr/local/lib/shoal/prepare.sh"                = file("${path.module}/prepare.sh")
    "/usr/local/lib/shoal/await-mesh.sh"             = file("${path.module}/await-mesh.sh")
    "/usr/local/lib/shoal/cloud.sh"                  = var.cloud_script
  }
}

output "cloud_init" {
  description = "The user data of a machine."
  value = join("\n", ["#cloud-config", yamlencode({
    packages    = ["curl", "jq"]
    write_files = [for path, content in local.files : { path = path, content = content }]
    runcmd = [
      ["useradd", "--system", "--user-group", "--home-dir", "/var/lib/shoal", "shoal"],
      ["systemctl", "daemon-reload"],
      ["systemctl", "enable", "--now", "--no-block", "shoal"],
    ]
  })])
}
